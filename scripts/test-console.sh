#!/usr/bin/env bash
# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0
#
# Checks the web console: the committed files are what the source gives, and in Chromium it does
# what its tests say, against nodes built from this tree. LONG=1 runs the files *.long.ts instead, and
# PART=lint runs no tests.
set -euo pipefail
cd "$(dirname "$0")/../gateway/console"

built=$(mktemp -d)
trap 'rm -rf "$built"' EXIT

bash ../../scripts/install-npm-packages.sh
npm run check
node build.mjs "$built/files"
if ! diff -rq built "$built/files"; then
	echo "gateway/console/built is not what gateway/console/src gives: run 'make generate NAME=console' and commit the result" >&2
	exit 1
fi
[ "${PART:-}" != lint ] || exit 0
"${GO:-go}" build -C ../.. -ldflags='-s -w' -o "$built/hawser" ./cmd/hawser
HAWSER_BINARY="$built/hawser" npm run "test${LONG:+:long}"
