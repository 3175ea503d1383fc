#!/usr/bin/env bash
# The nodes of a group need not have the same processor, but must come to the same state. Go leaves some arithmetic to the
# processor: a float that does not fit its integer, a product that is not rounded before a sum. So the state machine's
# commands are carried out here and on an emulated arm64, and compared. Usage: portable.sh COMMANDS
set -euo pipefail
cd "$(dirname "$0")/.."
out=$(mktemp -d)
trap 'rm -r "$out"' EXIT

arm() { GOARCH=arm64 go test -exec qemu-aarch64 "$@"; }
hostile() {
  PARLOR_TRANSCRIPT=$out/$1 PARLOR_DIFFERENTIAL=$commands PARLOR_DIFFERENTIAL_SEED=${PARLOR_DIFFERENTIAL_SEED:-1} \
    "${@:2}" ./storage/redis -run 'HostileClient' -count=1 -timeout 2h
}

commands=$1
arm ./storage/redis -run 'Everywhere|Angles' -count=1
arm ./core ./rules -run 'Scenarios|Scripts' -count=1
hostile here go test
hostile arm64 arm
if ! cmp -s "$out/here" "$out/arm64"; then
  echo "the first command that comes to something else here and on arm64:"
  line=$(cmp "$out/here" "$out/arm64" | sed 's/.* //' || true)
  sed -sn "${line}p" "$out/here" "$out/arm64"
  exit 1
fi
echo "$(wc -l <"$out/here") commands have come to the same"
