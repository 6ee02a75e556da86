#!/usr/bin/env bash
# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0
#
# Runs the model test against a node built from this tree; see tests/model/README.md.
# Its packages are installed once into the folder $1. MODEL holds further arguments, and PLANS or MINUTES
# sets the length. Without these variables, it plays the saved cases, and fixed seeds of the engine.
set -euo pipefail
cd "$(dirname "$0")/.."
export PYTHONPATH=$PWD/sdk/python/src:$PWD/tests:$PWD/sdk/python/tests
unset PYTHONDONTWRITEBYTECODE # hundreds of workers import the package

source scripts/lib/python.sh

built=$(mktemp -d)
trap 'rm -rf "$built"' EXIT
"${GO:-go}" build -ldflags='-s -w' -o "$built/hawser" ./cmd/hawser
export HAWSER_BINARY="$built/hawser"

python=$(environment "$1" "$project_python" tests/model/requirements.txt)/bin/python
"$python" -V

if [ -z "${MODEL:-}${PLANS:-}${MINUTES:-}" ]; then
	"$python" -m pytest -p no:cacheprovider -c sdk/python/pyproject.toml --rootdir . tests/model
	"$python" -m model engine --plans 10
	"$python" -m model --cases
	exit
fi
read -ra arguments <<<"${MODEL:-}"
"$python" -m model --plans "${PLANS:-4}" --minutes "${MINUTES:-0}" --shrink 60 "${arguments[@]}"
