#!/usr/bin/env bash
# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0
#
# scripts/fuzz.sh TIME: runs every fuzz target for a time, such as 30s. With MINUTES, the targets share that time instead.
set -euo pipefail
cd "$(dirname "$0")/.."

amount=${1:?a time, such as 30s}

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
output=$work/output
cache=$(go env GOCACHE)/fuzz # where `go test -fuzz` keeps what it found interesting
module=$("${GO:-go}" list -m)

# -fuzz would compile every dependency again, so only our own packages report coverage.
instrument="-gcflags=$module/...=-d=libfuzzer -dwarf=false"

folders=$(git grep -l '^func Fuzz' -- '*_test.go' | xargs -n1 dirname | LC_ALL=C sort -u)
targets=
for folder in $folders; do
	binary=$work/$(tr / - <<<"$folder").test
	GOGC=400 "${GO:-go}" -C "$folder" test -vet=off -ldflags='-s -w' "$instrument" -c -o "$binary"
	targets+=$(cd "$folder" && "$binary" -test.list '^Fuzz' | awk -v f="$folder" -v b="$binary" '/^Fuzz/ {print f, b, $1}')$'\n'
done
count=$(grep -c . <<<"$targets" || true)
if [ "$count" -eq 0 ]; then
	echo "no fuzz target found: the decoders must have some" >&2
	exit 1
fi

if [ "${MINUTES:-}" ]; then amount=$(((60 * MINUTES + count - 1) / count))s; fi

fuzz() { # FOLDER BINARY NAME
	(cd "$1" && "$2" -test.run '^$' -test.fuzz "^$3\$" -test.fuzztime "$amount" \
		-test.parallel 2 -test.fuzzcachedir "$cache/$module/$1" </dev/null 2>&1) | tee "$output"
}

echo "$count fuzz targets, $amount each"
while read -r folder binary name; do
	[ -n "$name" ] || continue
	echo "-- $folder $name"
	fuzz "$folder" "$binary" "$name"
	if grep -q 'not built with coverage instrumentation' "$output"; then
		echo "$folder has no coverage instrumentation: check the flags in scripts/fuzz.sh against this version of Go" >&2
		exit 1
	fi
done <<<"$targets"
