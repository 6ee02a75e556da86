#!/usr/bin/env bash
# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0
#
# Runs the linter and the type checker on all Python code. The tools and the frameworks are installed once into the
# folder $1.
set -euo pipefail
cd "$(dirname "$0")/../sdk/python"
export PYTHONPATH=src
unset PYTHONDONTWRITEBYTECODE

source ../../scripts/lib/python.sh
tools=$(environment "$1" "$project_python" requirements-dev.txt tests/frameworks/requirements.txt)
PATH=$tools/bin:$PATH

ruff check --no-cache . ../../tests
ruff format --no-cache --check . ../../tests
lint-imports --no-cache
ruff check --no-cache --config pyproject.toml --extend-ignore S,T20 ../../deploy/packaging
ruff check --no-cache --config pyproject.toml --extend-ignore S,T20,D103 ../../deploy/kubernetes
ruff check --no-cache --config pyproject.toml --extend-ignore S,T20,D ../../examples/{short,clusters}
ruff check --no-cache --config pyproject.toml --extend-ignore S,T20,D100,D103,ANN ../../tools/site
ruff check --no-cache --config pyproject.toml --extend-ignore S,T20 ../../tools/bench/calls
ruff format --no-cache --config pyproject.toml --check ../../deploy/{packaging,kubernetes} ../../examples/{short,clusters} ../../tools/{bench/calls,site}

export MYPY_CACHE_DIR=$tools/mypy
mypy
mypy src examples/refunds examples/langgraph_server
mypy src bench ../../tools/bench/calls/python ../../examples/clusters/*.py ../../examples/clusters/tests/*.py
MYPYPATH=server:../../deploy/packaging mypy ../../deploy/packaging/*.py ../../deploy/packaging/*/*.py
MYPYPATH=src mypy ../../deploy/kubernetes/{build,conftest,harness,langgraph_images,oci,saver,servers}.py
mypy ../../tools/site/{build,http_reference,links,pages}.py
cd ../..
MYPYPATH=sdk/python/src mypy --cache-dir "$tools/mypy-examples" --config-file sdk/python/pyproject.toml --explicit-package-bases examples/short/*/main.py
