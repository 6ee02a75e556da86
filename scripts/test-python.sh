#!/usr/bin/env bash
# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0
#
# Tests sdk/python against a node built from this tree. The tools are installed once into the folder $1, by the
# versions in requirements-dev.txt.
#
# RUNTIME=oldest selects the oldest supported Python, instead of the newest one that is installed.
# MARKER selects the tests, as pytest's -m does. By default, the tests with the marker "full" are omitted.
set -euo pipefail
cd "$(dirname "$0")/../sdk/python"
export PYTHONPATH=src
unset PYTHONDONTWRITEBYTECODE # the tests start hundreds of processes that import the package

source ../../scripts/lib/python.sh
case ${RUNTIME:-} in
'') python=$newest_python ;;
oldest) python=$project_python ;;
*) echo "RUNTIME must be oldest, or empty" >&2 && exit 2 ;;
esac
python=$(environment "$1" "$python" requirements-dev.txt)/bin/python

built=$(mktemp -d)
trap 'rm -rf "$built"' EXIT
"${GO:-go}" build -C ../.. -ldflags='-s -w' -o "$built/hawser" ./cmd/hawser
export HAWSER_BINARY="$built/hawser"

"$python" -V
"$python" -m pytest -q -p no:cacheprovider ../../tools/site
# make frameworks and the suites install, extras and libraries run the ignored tests.
"$python" -m pytest -p no:cacheprovider --durations 15 -m "${MARKER:-not full}" \
	${MARKER:+--ignore tests/extras} --ignore tests/frameworks --ignore tests/libraries --ignore tests/test_install.py
