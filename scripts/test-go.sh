#!/usr/bin/env bash
# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0
#
# scripts/test-go.sh quick | medium | long: runs the Go tests of one size. FOLDERS or EXCEPT selects among the long tests.
set -euo pipefail
cd "$(dirname "$0")/.."
source scripts/lib/test-sizes.sh
export GOGC=400

# Prints each failure with its reason at once, and the skipped tests at the end. It also adds the
# skipped tests to the file $TEST_SKIPPED.
run() { # ARGUMENTS of go test
	# Some tests ask the go command for compiled packages. Without this build they would compile
	# them a second time, beside go test.
	[ -n "$(ls "$("${GO:-go}" env GOCACHE)"/00 2>/dev/null)" ] || echo "The first build takes some minutes."
	"${GO:-go}" list -export ./cmd/hawser ./hawsertest >/dev/null

	# Tests of clusters mostly wait, so more of them run at once than there are cores. make lint runs vet.
	# Unlike go tool, go run shares the build cache with the tests.
	local cores
	cores=$(getconf _NPROCESSORS_ONLN)
	"${GO:-go}" run -modfile=tools/go.mod gotest.tools/gotestsum --format pkgname-and-test-fails --format-hide-empty-pkg -- \
		-vet=off -p $((cores + 2)) -parallel "${PARALLEL:-4}" -timeout "${TEST_TIMEOUT:-30m}" -exec 'env GOGC=100' "$@" |
		while IFS= read -r line; do # the long tests are counted, and every other skipped test is named
			case $line in
			'=== SKIP: '*) skipped=$line && echo "${line#=== SKIP: }" >>"${TEST_SKIPPED:-/dev/null}" ;;
			*': left to make long') if [ "${skipped:-}" ]; then left=$((${left:-0} + 1)) skipped= && read -r _; else echo "$line"; fi ;;
			DONE*) echo "$line${left:+; $left of the skipped tests take longer, and 'make long' runs them}" ;;
			*) printf '%s\n' ${skipped:+"$skipped"} "$line" && skipped= ;;
			esac
		done
}

case ${1:-} in
quick)
	run -short ./...
	;;
medium)
	# The quick and the medium tests. If `make test` has listed its skipped tests in $TEST_SKIPPED, only
	# those tests run, and the tests of files that do less under -short.
	export LONG_TESTS=off
	if [ ! -s "${TEST_SKIPPED:-}" ]; then
		run ./...
		exit
	fi
	tests=$(
		cat "$TEST_SKIPPED"
		git grep -l 'testing\.Short()' -- '*_test.go' | xargs awk '
			/^func Test/ { sub(/\(.*/, "", $2); folder = FILENAME; if (!sub(/\/[^\/]*$/, "", folder)) folder = "."; print folder, $2 }'
	)
	names=$(awk '{ sub(/\/.*/, "", $2); print $2 }' <<<"$tests" | sort -u | paste -sd'|' -)
	folders=()
	while read -r folder; do
		folders+=("./$folder")
	done < <(awk '{ print $1 }' <<<"$tests" | sort -u)
	TEST_SKIPPED='' run -run "^($names)\$" "${folders[@]}"
	;;
long)
	# One package runs at a time, because some of these tests check how soon things happen.
	# Results are not cached, because go test does not notice changes of a program that a test builds.
	tests=$(marked Long | in_folders)

	for folder in $(cut -d' ' -f1 <<<"$tests" | uniq); do
		names=$(awk -v folder="$folder" '$1 == folder { print $2 }' <<<"$tests" | paste -sd'|')
		(set -x && "${GO:-go}" test -count=1 -vet=off -exec 'env GOGC=100' -parallel "${PARALLEL:-4}" -timeout "${TEST_TIMEOUT:-30m}" -run "^($names)\$" "$folder")
	done
	;;
*)
	echo "usage: scripts/test-go.sh quick | medium | long" >&2
	exit 2
	;;
esac
