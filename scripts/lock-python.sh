#!/usr/bin/env bash
# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0
#
# scripts/lock-python.sh FOLDER: writes the lock of each Python environment, for every platform and supported Python. A package
# keeps its locked version unless a requirement excludes it, or NEWEST=1 is set. uv is installed once into FOLDER.
set -euo pipefail
cd "$(dirname "$0")/.."
source scripts/lib/python.sh

uv=$(install_environment "$1" "$project_python" tests/langgraph-server/projects/requirements.txt)/bin/uv

lock() { # REQUIREMENTS...: takes the same files as the call of `environment`
	local file
	file=$(lock_of "$@")
	echo "$file"
	"$uv" pip compile --quiet --universal --python "$project_python" --python-version "$project_release" ${NEWEST:+--upgrade} \
		--no-annotate --custom-compile-command 'make locks' --output-file "$file" scripts/requirements-build.txt "$@"
}

lock deploy/requirements.txt
lock sdk/python/requirements-dev.txt
lock tests/langgraph-server/projects/requirements.txt
lock tools/site/requirements.txt
lock sdk/python/requirements-dev.txt sdk/python/tests/frameworks/requirements.txt
lock sdk/python/tests/frameworks/requirements-oldest.txt
lock sdk/python/tests/libraries/requirements.txt
lock tests/model/requirements.txt
lock sdk/python/bench/requirements.txt
lock sdk/python/bench/requirements-aegra.txt
lock sdk/python/bench/requirements-aegra.txt tests/langgraph-server/aegra/requirements.txt
