#!/usr/bin/env bash
# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0
#
# scripts/build.sh ARGUMENTS: go build ARGUMENTS ./cmd/hawser, with a line of progress every few seconds.
set -euo pipefail
cd "$(dirname "$0")/.."
go=${GO:-go}
command -v "$go" >/dev/null || { echo "Building Hawser requires Go: https://go.dev/dl" >&2 && exit 1; }

echo "Building bin/hawser. The first build takes a few minutes."
total=$("$go" list -deps -f '{{if .Stale}}{{.ImportPath}}{{end}}' ./cmd/hawser | grep -c .) || total=0

# With -v, go prints the name of each package that it compiles. Every other line is passed on.
GOGC=400 "$go" build -v "$@" ./cmd/hawser 2>&1 | {
	count=0 next=0
	while IFS= read -r line; do
		if [[ ! $line =~ ^[[:alnum:]_./-]+$ ]]; then
			printf '%s\n' "$line" >&2
			continue
		fi
		count=$((count + 1))
		if ((SECONDS >= next)); then
			printf '%4d s  compiling package %d of %d\n' $SECONDS $count $((total > count ? total : count))
			next=$((SECONDS + 5))
		fi
	done
}
echo "Built bin/hawser in $SECONDS s."
