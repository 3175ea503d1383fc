#!/usr/bin/env bash
# Runs each fuzz target of some packages for a minute, and ends with 1 at the first that fails.
log=$(mktemp)
trap 'rm -f "$log"' EXIT
set -o pipefail
for package in $(go list "$@"); do
	for target in $(go test -list '^Fuzz' "$package" | grep ^Fuzz); do
		# Left to itself, the fuzzer may spend the whole minute on making one input smaller.
		go test "$package" -run '^$' -fuzz "^$target\$" -fuzztime 60s -fuzzminimizetime 100x | tee "$log" && continue
		# Now and then it takes the end of its own time for a failure, of no input.
		grep -qx ' *context deadline exceeded' "$log" && ! grep -q 'Failing input' "$log" || exit 1
	done
done
