#!/usr/bin/env bash
# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0
#
# Runs deploy/kubernetes/test_cluster.py in a real Kubernetes. $1 is the directory for Python
# environments, and $2 the directory for Kubernetes' programs. $SCENARIOS names the tests to run,
# without "test_"; the default is all. The script starts its own cluster, unless $TEST_KUBECONFIG
# names a throwaway cluster. It never uses $KUBECONFIG or ~/.kube/config.
set -euo pipefail
cd "$(dirname "$0")/../.."
source deploy/test/poll.sh

fail() {
	echo "$*" >&2
	exit 1
}

tests=() scenarios=${SCENARIOS:-}
for name in ${scenarios//,/ }; do
	grep -q "^def test_$name(" deploy/kubernetes/test_cluster.py ||
		fail "there is no scenario $name; use: $(sed -n 's/^def test_\(.*\)(.*/\1/p' deploy/kubernetes/test_cluster.py | xargs)"
	tests+=("deploy/kubernetes/test_cluster.py::test_$name")
done
selected() { [ ${#tests[@]} = 0 ] || [[ " ${tests[*]} " == *"test_$1 "* ]]; }

if [ "${TEST_KUBECONFIG:-}${TEST_LOAD:-}" ]; then
	[ -f "${TEST_KUBECONFIG:-}" ] || fail "TEST_KUBECONFIG must name the kubeconfig file of a throwaway cluster"
	[ "${TEST_LOAD:-}" ] || fail "TEST_LOAD must be a command that loads an image archive onto all machines, such as 'kind load image-archive --name NAME'"
	[ "$(uname -s)" = Linux ] || fail "the test needs a Linux host, because it copies the host's Python into an image"
	for program in kubectl helm; do command -v $program >/dev/null || fail "$program is not in PATH"; done
	cluster=()
else
	if [ "${HAWSER_SKIP_KUBERNETES:-}" = 1 ]; then
		say "SKIPPED: Kubernetes, because HAWSER_SKIP_KUBERNETES=1"
		exit
	fi
	bash deploy/kubernetes/cluster.sh check
	say "installing Kubernetes"
	bash deploy/kubernetes/cluster.sh install "$2"
	cluster=(bash deploy/kubernetes/cluster.sh run "$2" "$(selected scale && echo 5 || echo 3)")
fi

source scripts/lib/python.sh
python=$(environment "$1" "$project_python" deploy/requirements.txt)/bin/python

temporary=$(mktemp -d)
trap 'rm -rf "$temporary"' EXIT
export TEST_BUILT=$temporary/built PYTHONDONTWRITEBYTECODE=1
say "building the images"
options=()
if selected upgrade; then options+=(--previous); fi
if selected upgrade_old; then options+=(--old); fi
"$python" deploy/kubernetes/build.py "$TEST_BUILT" "${options[@]}"
if selected langgraph; then "$python" deploy/kubernetes/langgraph_images.py releases "$TEST_BUILT"; fi

say "running the scenarios"
"${cluster[@]}" "$python" -m pytest -v --tb=short -p no:cacheprovider --basetemp "$temporary/pytest" "${tests[@]:-deploy/kubernetes/test_cluster.py}"
say "done"
