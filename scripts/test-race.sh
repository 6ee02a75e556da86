#!/usr/bin/env bash
# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0
#
# scripts/test-race.sh [MODULES]: runs the quick tests of every package under the race detector, or those of the nested
# MODULES that start goroutines. SIZE=medium runs the medium tests instead. FOLDERS or EXCEPT selects packages
# by their folders.
set -euo pipefail
cd "$(dirname "$0")/.."
source scripts/lib/test-sizes.sh
export LONG_TESTS=off
out=$(mktemp)
trap 'rm -f "$out"' EXIT

detect() { # MODULE ARGUMENTS
	# The detector needs cgo. The tag keeps Pebble from using a C library that takes minutes to compile,
	# and programs that the tests build do without cgo. By default every process sleeps for a second at exit.
	# The processes of TestDrill have less address space than the detector takes.
	CGO_ENABLED=1 GOGC=400 "${GO:-go}" -C "$1" test -race -tags pebblegozstd -vet=off -timeout "${TEST_TIMEOUT:-30m}" -parallel 2 \
		-exec 'env GOGC=100 CGO_ENABLED=0 GORACE=atexit_sleep_ms=0' -skip '^TestDrill$' "${@:2}"
}

# In Go 1.26 the detector can crash, in several ways, when two processors run timers of one synctest
# bubble at once. Bubbles with many timers therefore use one processor, as simtest.Run does. In the
# others a crash is rare. Then, and only then, the package runs again on one processor.
crash='^(SIG(SEGV|BUS): |unexpected fault address|runtime: g [0-9]+: unexpected return pc)|ThreadSanitizer: CHECK failed'
tests() { # MODULE FLAG PACKAGES
	detect "$@" 2>&1 | sed -u '/\[no test files\]$/d' | tee "$out" && return
	local failed
	failed=$(awk '$1 == "FAIL" && NF > 1 { print $2 }' "$out")
	if [ -z "$failed" ] || grep -qE '^ *--- FAIL|DATA RACE|\[(build|setup) failed\]' "$out" || ! grep -qE "$crash" "$out"; then
		return 1
	fi
	echo "Go's runtime has crashed, not a test: once more, on one processor"
	detect "$1" "$2" -cpu 1 $failed
}

starts_goroutines() { # MODULE: searches its own files, without the modules below it
	local folders folder
	folders=$("${GO:-go}" -C "$1" list -f '{{.Dir}}' ./...) || exit
	while read -r folder; do
		! grep -qE '(^|[{;])\s*go [[:alpha:]_(]|\.(Try)?Go\(|AfterFunc\(|/internal/async"' "$folder"/*.go || return 0
	done <<<"$folders"
	return 1
}

case ${SIZE:-quick} in
quick)
	if [ $# = 0 ]; then
		packages=$("${GO:-go}" list ./... | sed "s|^$("${GO:-go}" list -m)|.|" | in_folders)
		tests . -short $packages
	fi
	for module; do
		if starts_goroutines "$module"; then tests "$module" -short ./...; fi
	done
	;;
medium)
	medium=$(marked Medium | in_folders)
	for folder in $(cut -d' ' -f1 <<<"$medium" | uniq); do
		names=$(awk -v folder="$folder" '$1 == folder { print $2 }' <<<"$medium" | paste -sd'|')
		echo "medium tests of $folder: $names"
		tests . "-run=^($names)\$" "$folder"
	done
	;;
*)
	echo "SIZE must be quick or medium" >&2
	exit 2
	;;
esac
