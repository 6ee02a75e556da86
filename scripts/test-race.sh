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

detect() { # MODULE ARGUMENTS
	# The detector needs cgo. The tag keeps Pebble from using a C library that takes minutes to compile,
	# and programs that the tests build do without cgo. By default every process sleeps for a second at exit.
	# The processes of TestDrill have less address space than the detector takes.
	CGO_ENABLED=1 GOGC=400 "${GO:-go}" -C "$1" test -race -tags pebblegozstd -vet=off -timeout "${TEST_TIMEOUT:-30m}" -parallel 2 \
		-exec 'env GOGC=100 CGO_ENABLED=0 GORACE=atexit_sleep_ms=0' -skip '^TestDrill$' "${@:2}"
}

tests() { # MODULE FLAG PACKAGES
	detect "$@" 2>&1 | sed -u '/\[no test files\]$/d'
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
