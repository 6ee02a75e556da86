#!/usr/bin/env bash
# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0
#
# Measures the delays of a release, and runs the checkout's guards against them. ../README.md describes them.
#
# The arguments go to the tests. BASELINE names the commit of the release, by default the previous one.
set -euo pipefail
cd "$(dirname "$0")/../../.."
source scripts/lib/release.sh

temporary=$(mktemp -d)
trap 'rm -rf "$temporary"' EXIT
# Both versions run on the checkout's simulated network.
release=$(tree_of "$temporary" "${BASELINE:-previous}" tests/fleet/guards internal/testutil/simnet)

"${GO:-go}" test -C "$release" -run TestDelays -count=1 -timeout 30m ./tests/fleet/guards -args -guards.record="$temporary/delays.json" "$@"
"${GO:-go}" test -v -count=1 -timeout 30m ./tests/fleet/guards -args -guards.baseline="$temporary/delays.json" "$@"
