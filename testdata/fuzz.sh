#!/usr/bin/env bash
# Runs each fuzz target of some packages for a minute, and ends with 1 if any has failed.
log=$(mktemp)
trap 'rm -f "$log"' EXIT
set -o pipefail
failed=
for package in $(go list "$@"); do
	for target in $(go test -list '^Fuzz' "$package" | grep ^Fuzz); do
		# Left to itself, the fuzzer may spend the whole minute on making one input smaller.
		go test "$package" -run '^$' -fuzz "^$target\$" -fuzztime 60s -fuzzminimizetime 100x | tee "$log" && continue
		# Now and then it takes the end of its own time for a failure, of no input.
		grep -qx ' *context deadline exceeded' "$log" && ! grep -q 'Failing input' "$log" || failed="$failed $target"
	done
done
[ -z "$failed" ] || { echo "failed:$failed"; exit 1; }
