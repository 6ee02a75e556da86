#!/usr/bin/env bash
# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0
#
# scripts/lock-python.sh FOLDER: writes the lock of each Python environment, for every platform and supported Python. A package
# keeps its locked version unless a requirement excludes it, or NEWEST=1 is set. uv is installed once into FOLDER.
set -euo pipefail
cd "$(dirname "$0")/.."
source scripts/lib/python.sh

uv=$(install_environment "$1" "$newest_python" tests/langgraph-server/projects/requirements.txt)/bin/uv

lock() { # OLDEST_PYTHON REQUIREMENTS...: takes the same files as the call of `environment`
	local file
	file=$(lock_of "${@:2}")
	echo "$file"
	"$uv" pip compile --quiet --universal --python "$newest_python" --python-version "$1" ${NEWEST:+--upgrade} \
		--no-annotate --custom-compile-command 'make locks' --output-file "$file" scripts/requirements-build.txt "${@:2}"
}

# Each environment begins at the oldest Python that its requirements support.
lock 3.10 deploy/requirements.txt
lock 3.10 sdk/python/requirements-dev.txt
lock 3.10 tests/langgraph-server/projects/requirements.txt
lock 3.11 tools/site/requirements.txt
lock 3.11 sdk/python/requirements-dev.txt sdk/python/tests/frameworks/requirements.txt
lock 3.11 sdk/python/tests/frameworks/requirements-oldest.txt
lock 3.11 sdk/python/tests/libraries/requirements.txt
lock 3.11 tests/model/requirements.txt
lock 3.11 sdk/python/bench/requirements.txt
lock 3.12 sdk/python/bench/requirements-aegra.txt
lock 3.12 sdk/python/bench/requirements-aegra.txt tests/langgraph-server/aegra/requirements.txt
