#!/usr/bin/env bash
# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0
#
# Plays the table of interruptions. README.md describes it.
#
# $1 is the folder for Python environments, and further arguments go to pytest. NODES and CLIENTS each name
# the commit of a release, whose nodes or clients then replace those of the checkout.
set -euo pipefail
cd "$(dirname "$0")/../.."
source scripts/lib/python.sh
source scripts/lib/release.sh
python=$(environment "$1" "$project_python" sdk/python/requirements-dev.txt)/bin/python

BUILT=$(mktemp -d)
trap 'rm -rf "$BUILT"' EXIT
bash scripts/install-npm-packages.sh

programs=(tests/interruptions/client sdk/typescript/test/interruptions-client.ts)
nodes=$(tree_of "$BUILT" "${NODES:-}" "${programs[@]}")
CLIENTS=$(tree_of "$BUILT" "${CLIENTS:-}" "${programs[@]}")

"${GO:-go}" build -C "$nodes" -ldflags='-s -w' -o "$BUILT/hawser" ./cmd/hawser
"${GO:-go}" build -C "$CLIENTS" -ldflags='-s -w' -o "$BUILT/client" ./tests/interruptions/client
node_modules/.bin/tsc -p "$CLIENTS/sdk/typescript"

export BUILT CLIENTS HAWSER_BINARY=$BUILT/hawser PYTHONPATH=$PWD/sdk/python/src:$PWD/sdk/python/tests
"$python" -B -m pytest -p no:cacheprovider -q --tb=short tests/interruptions "${@:2}"
