# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0
#
# For scripts that make calls with the name of a job. Each function job_NAME is a job, and its comment is its help text.

: "${PYTHON_DIR:?is missing: run this script through make}"
export -n CACHE LINT MODULES PYTHON PYTHON_DIR # the Makefile's settings, which the tests must not inherit

temporary=$(mktemp -d)
trap 'rm -rf "$temporary"' EXIT

use_hawser() { # builds bin/hawser, and selects it for Python and JavaScript
	make build
	export HAWSER_BINARY=$PWD/bin/hawser
}

use_python() { # REQUIREMENTS...: sets "python" to the program of their environment
	source scripts/lib/python.sh
	python=$(environment "$PYTHON_DIR" "$project_python" "$@")/bin/python
}

list_jobs() {
	awk -F'[(][)] [{] # ' 'sub(/^job_/, "") { printf "  NAME=%-16s %s\n", $1, $2 }' "$0"
}

run_job() { # NAME: without a name, lists the jobs
	if [ -z "$1" ]; then
		list_jobs
	elif declare -F "job_$1" >/dev/null; then
		"job_$1"
	else
		echo "NAME=$1 is unknown; choose one of these:" >&2
		list_jobs >&2
		exit 2
	fi
}
