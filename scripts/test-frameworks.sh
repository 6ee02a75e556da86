#!/usr/bin/env bash
# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0
#
# Tests the adapters for agent frameworks in Python, JavaScript and Go, against a node built
# from this tree. Python and JavaScript also check the errors of the model SDKs against tests/errors. The
# frameworks are installed once into the folder $1.
#
# PART selects some of: lint (JavaScript's linter and type checker), adapters, server and sdk (Python; the last is the suite
# of LangGraph's SDK), javascript, workflow (the runtime and the suite of the Workflow SDK), go.
# These parts run only if PART names them:
#   page, page-long   the LangGraph server's page in Chromium: the tests that javascript includes, and the others
#   workflow-long     the slow tests with the runtime of the Workflow SDK
#   workflow-next     the Workflow SDK in a build of Next.js
#   workflows, chats  generated plans for the Workflow SDK and the AI SDK: PLANS (12) from $TEST_SEED on, or for MINUTES
# MARKER selects the Python tests, as pytest's -m does. By default, the tests with the marker "full" are omitted.
# NEWEST=1 installs the newest releases of the frameworks for Python and JavaScript.
set -euo pipefail
cd "$(dirname "$0")/../sdk"
export PYTHONPATH=src
unset PYTHONDONTWRITEBYTECODE # the tests start hundreds of processes that import the package
source ../scripts/lib/python.sh
sdk=$PWD cache=$1 tools= python=$project_python

built=$(mktemp -d)
trap 'rm -rf "$built"' EXIT
"${GO:-go}" build -C .. -ldflags='-s -w' -o "$built/hawser" ./cmd/hawser
export HAWSER_BINARY="$built/hawser"
source ../scripts/lib/aged.sh

use_python() { # installs the frameworks for Python, once
	[ -z "$tools" ] || return 0
	if [ -n "${NEWEST:-}" ]; then
		sed 's/==[^ ]*//' python/tests/frameworks/requirements.txt >"$built/newest.txt"
		tools=$(install_environment "$built" "$python" python/requirements-dev.txt "$built/newest.txt")
		"$tools/bin/python" -m pip freeze
	else
		tools=$(environment "$cache" "$python" python/requirements-dev.txt python/tests/frameworks/requirements.txt)
	fi
	export HAWSER_PYTHON="$tools/bin/python"
}

pytest() { # ARGUMENTS
	use_python
	(cd python && "$HAWSER_PYTHON" -m pytest -p no:cacheprovider --durations 15 -m "${MARKER:-not full}" "$@") ||
		{ [ $? = 5 ] && [ "${MARKER:-}" = full ]; } # pytest's code 5 means that no test has the marker
}

# These tests of the adapters also import the server.
with_server=(tests/frameworks/test_private_names.py tests/frameworks/test_released_adapters.py)

test_adapters() { # with the newest Python, for which only the server lacks a library
	local python=$newest_python tools= HAWSER_PYTHON
	pytest tests/frameworks --ignore-glob 'tests/frameworks/test_server_*.py' "${with_server[@]/#/--ignore=}"
}

test_server() {
	pytest "${with_server[@]}" $(cd python && ls tests/frameworks/test_server_*.py | grep -v test_server_sdk_suite.py)
}

test_sdk() {
	pytest tests/frameworks/test_server_sdk_suite.py
}

test_go() {
	"${GO:-go}" -C eino test -count=1 -vet=off ./...
}

install_locked() { bash "$sdk/../scripts/install-npm-packages.sh"; }

install_newest() { # installs into the current package alone, until the next install_locked
	local packages
	rm -rf node_modules "$sdk/../node_modules/.installed"
	read -ra packages < <(node -p 'Object.keys(require("./package.json").devDependencies).filter((name) => /^@?(ai|langchain|openai|anthropic-ai|google|workflow|mastra)\b/.test(name)).join("@latest ") + "@latest"')
	npm install --prefix . --no-save --no-audit --no-fund "${packages[@]}"
	npm ls --prefix . || true
}

enter() { # PACKAGE: enters its folder, and installs its dependencies
	cd "$1"
	if [ -n "${NEWEST:-}" ]; then install_newest; else install_locked; fi
}

build_base() { # builds sdk/typescript, and puts the workspace's tools in PATH
	install_locked
	PATH="$sdk/../node_modules/.bin:$PATH"
	tsc -p typescript
}

in_javascript_packages() { # COMMAND: runs it in each package of the adapters and of their tests
	local package
	build_base
	for package in typescript-{langgraph,sessions,workflow,ai-sdk,mastra} ../tests/errors ../tests/langgraph-server/clients; do
		(enter "$package"; "$1")
	done
}

test_javascript() {
	use_python
	in_javascript_packages check_and_test
	test_page
}

test_lint() {
	in_javascript_packages check_package
	(cd ../tests/workflow-sdk && biome check --error-on-warnings)
	(cd ../tests/langgraph-server && biome check --error-on-warnings frontends starter)
	(cd python/page; install_locked; check_bundle; check_package)
}

in_page() { # COMMAND...: runs it in sdk/python/page, whose committed bundle needs the pinned releases even with NEWEST
	use_python
	(cd python/page; install_locked; "$@")
}

check_bundle() { # of the page in the current folder
	node build.mjs "$built/page"
	if ! diff -rq ../src/hawserdb/langgraph/server/_page "$built/page"; then
		echo "the server's page differs from what sdk/python/page/src gives: run 'make generate NAME=page' and commit the result" >&2
		exit 1
	fi
}

test_page() { in_page check_bundle; in_page check_and_test; }
test_page-long() { in_page npm run test:long; }

in_workflow_suite() { # FOLDER COMMAND...: builds typescript-workflow, and runs the command in that folder of tests/workflow-sdk
	build_base
	(enter typescript-workflow; tsc)
	(enter "../tests/workflow-sdk/$1"; "${@:2}")
}

with_plans() { # COMMAND...: runs a generated test with PLANS plans, or for MINUTES
	TEST_MINUTES=${MINUTES:-0} TEST_PLANS=${PLANS:-12} "$@"
}

test_workflow() { in_workflow_suite runtime npm test; }
test_workflow-long() { in_workflow_suite runtime npm run test:long; }
test_workflow-next() { in_workflow_suite next npm test; }
test_workflows() { in_workflow_suite runtime with_plans npm run test:generated; }

test_chats() {
	build_base
	(enter typescript-ai-sdk; tsc; with_plans node dist/test/generated.test.js)
}

check_package() { # lints and compiles the package in the current folder, and checks its released API
	npm run check
	if [[ ${PWD##*/} == typescript-* ]]; then node ../typescript/dist/test/released.js; fi
}

check_and_test() { # the package in the current folder
	local began=$SECONDS
	check_package
	npm test
	echo "${PWD##*/} took $((SECONDS - began)) s"
}

for part in ${PART:-lint adapters server sdk javascript workflow go}; do
	if ! declare -F "test_$part" >/dev/null; then
		echo "PART must be lint, adapters, server, sdk, javascript, workflow, go, page, page-long, workflow-long, workflow-next, workflows or chats" >&2
		exit 2
	fi
	"test_$part"
done
