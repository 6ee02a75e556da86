#!/usr/bin/env bash
# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0
#
# Runs the trial of naive agents that pay each other. tests/model/wallets/README.md describes it.
#
# The model test's packages are installed once into the folder $1, and the other arguments go to trial.py. NODES and CLIENTS
# each name the commit of a release, whose nodes or clients then replace those of the checkout.
set -euo pipefail
cd "$(dirname "$0")/../.."
source scripts/lib/python.sh
source scripts/lib/release.sh

built=$(mktemp -d)
trap 'rm -rf "$built"' EXIT
nodes=$(tree_of "$built" "${NODES:-}" tests/model)
clients=$(tree_of "$built" "${CLIENTS:-}" tests/model)
python=$(environment "$1" "$project_python" tests/model/requirements.txt)/bin/python
"${GO:-go}" build -C "$nodes" -ldflags='-s -w' -o "$built/hawser" ./cmd/hawser

export HAWSER_BINARY=$built/hawser PYTHONPATH=$clients/sdk/python/src:$clients/tests:$clients/sdk/python/tests
"$python" -m model.wallets.trial "${@:2}"
