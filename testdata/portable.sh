#!/usr/bin/env bash
# The nodes of a group need not have the same processor, nor be built with the same Go, but must come to the same state.
# So the state machine's commands are carried out here, on an emulated arm64 and with the Go of releases, which is the next one
# after that of go.mod and which the go command fetches, and compared. Usage: portable.sh COMMANDS
set -euo pipefail
cd "$(dirname "$0")/.."
commands=$1 out=$(mktemp -d)
trap 'rm -r "$out"' EXIT
next=$(cat cmd/parlor/packaging/toolchain)

here() { go test -count=1 "$@"; }
arm64() { GOARCH=arm64 here -exec qemu-aarch64 "$@"; }
next() { GOTOOLCHAIN=$next here "$@"; }

# hostile leaves in a file of that name what has come of each command.
hostile() {
  PARLOR_TRANSCRIPT=$out/$1 PARLOR_DIFFERENTIAL=$commands PARLOR_DIFFERENTIAL_SEED=${PARLOR_DIFFERENTIAL_SEED:-1} \
    "$1" -p 1 ./storage/redis ./core -run HostileClient -timeout 2h
}

compare() {
  "$1" ./storage/redis ./core ./rules ./raftfsm -run 'RecordedLogs|Everywhere|Angles|Scenarios|OneSpelling|^TestScripts'
  hostile "$1"
  if ! cmp -s "$out/here" "$out/$1"; then
    echo "the first command that comes to something else here and with $1:"
    sed -sn "$(cmp "$out/here" "$out/$1" | sed 's/.* //')p" "$out/here" "$out/$1"
    exit 1
  fi
  echo "$1: $(wc -l <"$out/here") commands have come to the same"
}

hostile here
compare arm64
if GOTOOLCHAIN=$next go version; then
  compare next
else
  echo "$next cannot be had: nothing is compared with it"
fi
