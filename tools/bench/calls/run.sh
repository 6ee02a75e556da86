#!/usr/bin/env bash
# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0
#
# Runs the benchmark of calls. README.md describes it.
#
# The Python packages are installed once into the folder $1, and the other arguments go to trial.py. NODES and CLIENTS
# each name the commit of a release, whose nodes or clients then replace those of the checkout.
set -euo pipefail
cd "$(dirname "$0")/../../.."
source scripts/lib/python.sh
source scripts/lib/release.sh

calls=tools/bench/calls
BUILT=$(mktemp -d)
trap 'rm -rf "$BUILT"' EXIT
export INTERFACES=${INTERFACES:-go,python,typescript,cli}

python=$(environment "$1" "$project_python" sdk/python/bench/requirements.txt)/bin/python
if [[ $INTERFACES == *typescript* ]]; then (cd $calls/typescript && bash ../../../../scripts/install-npm-packages.sh); fi
nodes=$(tree_of "$BUILT" "${NODES:-}" $calls)
CLIENTS=$(tree_of "$BUILT" "${CLIENTS:-}" $calls)

if [ -z "${HAWSER_BINARY:-}" ]; then "${GO:-go}" build -C "$nodes" -o "$BUILT/node" ./cmd/hawser; fi
if [[ $INTERFACES == *cli* ]]; then "${GO:-go}" build -C "$CLIENTS" -o "$BUILT/hawser" ./cmd/hawser; fi
if [[ $INTERFACES == *go* ]]; then "${GO:-go}" build -C "$CLIENTS/$calls/go" -o "$BUILT/client" .; fi
if [[ $INTERFACES == *typescript* ]]; then node_modules/.bin/tsc -p "$CLIENTS/sdk/typescript"; fi

export BUILT CLIENTS HAWSER_BINARY=${HAWSER_BINARY:-$BUILT/node} PYTHONDONTWRITEBYTECODE=1
export PYTHONPATH=$CLIENTS/sdk/python/src:$PWD/sdk/python/bench
# In a network namespace of its own, the loopback interface counts only the benchmark's bytes.
unshare --net sh -c 'ip link set lo up && exec "$@"' sh "$python" $calls/python/trial.py "${@:2}"
