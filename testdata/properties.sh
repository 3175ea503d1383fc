#!/usr/bin/env bash
# Runs each property test of some packages again and again for $1 seconds, and ends with 1 if any has failed.
# CI tries only a hundred or two of its cases: one in 10 000 that fails is not seen by who made the mistake.
set -u
seconds=$1
shift
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
failed=
for dir in $(go list -f '{{if or .TestGoFiles .XTestGoFiles}}{{.Dir}}{{end}}' "$@"); do
	tests=$(awk -F '[^A-Za-z0-9_]' '/^func / { test = $2 } /rapid\.Check/ && test ~ /^Test/ { print test }' "$dir"/*_test.go | uniq)
	[ -z "$tests" ] || go test -c -o "$work/test" "$dir" || exit
	for test in $tests; do
		for ((runs = 0, end = SECONDS + seconds; SECONDS < end; runs++)); do
			(cd "$dir" && "$work/test" -test.run "^$test\$" >"$work/log" 2>&1) && continue
			cat "$work/log"
			failed="$failed $test"
			break
		done
		echo "${dir#"$PWD"/} $test: $runs runs passed"
	done
done
[ -z "$failed" ] || { echo "failed:$failed"; exit 1; }
