#!/usr/bin/env bash
# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0
#
# Tests the three clients against dead connections, slow connections and failing name servers, in a network
# namespace that has only loopback. The tests use the default timeouts, so they need an idle machine.
#
# $1 is the folder for Python environments, and further arguments go to pytest. HAWSER_BINARY names a built node.
# CLIENTS names another checkout whose clients are tested; copy client/main.go and network-client.ts into it first.
set -euo pipefail
cd "$(dirname "$0")/../.."
source scripts/lib/python.sh
python=$(environment "$1" "$project_python" sdk/python/requirements-dev.txt)/bin/python

BUILT=$(mktemp -d)
trap 'rm -rf "$BUILT"' EXIT
export BUILT CLIENTS=${CLIENTS:-$PWD} PYTHONPATH=$PWD/sdk/python/tests
if [ "${HAWSER_BINARY:-}" ]; then
	cp "$HAWSER_BINARY" "$BUILT/hawser"
else
	"${GO:-go}" build -ldflags='-s -w' -o "$BUILT/hawser" ./cmd/hawser
fi
"${GO:-go}" build -C "$CLIENTS" -ldflags='-s -w' -o "$BUILT/client" ./tests/network/client
(cd "$CLIENTS" && bash scripts/install-npm-packages.sh && npm run prepack -w hawserdb)

touch "$BUILT/resolv.conf"
echo "hosts: files dns" >"$BUILT/nsswitch.conf"
unshare --map-root-user --mount --net bash -ec '
	ip link set lo up
	for file in resolv.conf nsswitch.conf; do mount --bind "$BUILT/$file" "/etc/$file"; done
	exec "$@"
' -- "$python" -B -m pytest -p no:cacheprovider tests/network "${@:2}"
