#!/usr/bin/env bash
# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0
#
# Runs the benchmarks in sdk/python/bench against bin/hawser. Their requirements are installed once
# into the folder $1. Further arguments name the benchmarks to run; the default is all of them.
set -euo pipefail
root=$(cd "$(dirname "$0")/.." && pwd)
if [ -n "${STATES:-}" ]; then STATES=$(cd "$STATES" && pwd); fi
cd "$root/sdk/python"
export PYTHONDONTWRITEBYTECODE=1 PYTHONPATH=src HAWSER_BINARY="${HAWSER_BINARY:-$root/bin/hawser}"
source ../../scripts/lib/python.sh

all=$(basename -s .py bench/[!_]*.py | grep -vx common)
names=${*:2}
names=${names//,/ }
for name in $names; do
	grep -qxF "$name" <<<"$all" || { echo "there is no benchmark $name; choose from: ${all//$'\n'/ }" >&2 && exit 2; }
done

tools=$(environment "$1" "$project_python" bench/requirements.txt)
for name in ${names:-$all}; do
	if [ "$name" = states ]; then # It has a TypeScript client.
		(cd ../typescript && bash ../../scripts/install-npm-packages.sh && npm run prepack)
	elif [[ $name == langgraph_server || $name == langgraph_load ]]; then
		AEGRA_PYTHON=$(environment "$1" "$project_python" bench/requirements-aegra.txt)/bin/python
		export AEGRA_PYTHON
	fi
	"$tools/bin/python" "bench/$name.py"
done
