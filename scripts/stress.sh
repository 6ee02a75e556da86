#!/usr/bin/env bash
# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0
#
# scripts/stress.sh FOLDER TEST: finds and builds a test, and runs it with scripts/repeat.sh. Tools are installed once into FOLDER.
# TEST is the name of a Go or Python test, a part of the title of a TypeScript test, FILE::NAME, or a whole FILE.
# HAWSER_BINARY names the program for Python and TypeScript; by default it is built from this tree.
set -euo pipefail
cd "$(dirname "$0")/.."
root=$PWD cache=$1 wanted=${2:-}

fail() {
	printf '%s\n' "$@" >&2
	exit 2
}

search() { git grep --untracked -lF -e "$1" -- "${@:2}" || true; }

name=$wanted
case $wanted in
'') fail "name a test, as in: make stress TEST=test_locks" ;;
*::*) file=${wanted%%::*} name=${wanted#*::} ;;
*.go | *.py | *.ts | *.js) file=$wanted name= ;;
Test*) file=$(search "func ${name%%/*}(" '*_test.go') ;;
test_*) file=$(search "def ${name%%\[*}(" 'sdk/python/tests/*.py' 'tests/*.py') ;;
*) file=$(search "$name" '*.test.[jt]s' '*.long.ts') ;;
esac
[[ $file != *$'\n'* ]] || fail "several files contain $name; select one with TEST=FILE::NAME:" "$file"
[ -f "$file" ] || fail "there is no test $wanted"
file=$(cd "$(dirname "$file")" && pwd)/${file##*/}

built=$(mktemp -d)
trap 'rm -rf "$built"' EXIT

repeat() { bash "$root/scripts/repeat.sh" "$@"; }

use_hawser() {
	if [ -z "${HAWSER_BINARY:-}" ]; then
		export HAWSER_BINARY=$built/hawser
		"${GO:-go}" build -ldflags='-s -w' -o "$HAWSER_BINARY" ./cmd/hawser
	fi
	source "$root/scripts/lib/aged.sh"
}

use_python() { # REQUIREMENTS...: paths from sdk/python
	source scripts/lib/python.sh
	HAWSER_PYTHON=$(cd sdk/python && environment "$cache" "$project_python" "$@")/bin/python
	export HAWSER_PYTHON PYTHONPATH=$root/sdk/python/src
	unset PYTHONDONTWRITEBYTECODE
}

stress_go() {
	: "${name:=($(sed -n 's/^func \(Test[^(]*\)(.*/\1/p' "$file" | paste -sd'|' -))}"
	cd "${file%/*}"
	"${GO:-go}" test -c -vet=off -o "$built/test"
	repeat "--- PASS: $name " "$built/test" -test.v -test.timeout "${TEST_TIMEOUT:-30m}" -test.run "^${name//\//\$/^}\$"
}

stress_python() {
	use_hawser
	case $file in
	*/tests/frameworks/*) use_python requirements-dev.txt tests/frameworks/requirements.txt ;;
	*/tests/model/*) use_python ../../tests/model/requirements.txt; PYTHONPATH+=:$root/tests:$root/sdk/python/tests ;;
	*) use_python requirements-dev.txt ;;
	esac
	cd sdk/python
	repeat '[0-9] passed' "$HAWSER_PYTHON" -m pytest -p no:cacheprovider -c pyproject.toml "$file${name:+::$name}"
}

build_package() { # FOLDER: installs the package's dependencies, and compiles its tests
	cd "$1"
	bash "$root/scripts/install-npm-packages.sh"
	if [ -e build.mjs ]; then
		node build.mjs --tests dist
	elif [ -d src ]; then
		"$root/node_modules/.bin/tsc"
	fi
}

stress_typescript() {
	local package=${file%/*} title cluster=()
	package=${package%/test}
	title=$(sed 's/[][\\.*+?^$(){}|]/\\&/g' <<<"$name")
	use_hawser
	case ${package##*/} in
	clients | page | typescript-langgraph | typescript-sessions) use_python requirements-dev.txt tests/frameworks/requirements.txt ;;
	esac
	[ "$package" = "$root/sdk/typescript" ] || build_package "$root/sdk/typescript"
	[[ $package != */workflow-sdk/* ]] || build_package "$root/sdk/typescript-workflow"
	build_package "$package"

	case $file in
	*/typescript-mastra/* | */runtime/runtime.test.ts | */runtime/suite.test.ts)
		cluster=(env MASTRA_TELEMETRY_DISABLED=1 TEST_MIN_KILLS=0 node "$root/sdk/typescript/dist/test/outages.js")
		;;
	esac
	if [ -e vitest.config.ts ]; then
		NO_COLOR=1 repeat 'Tests .*[0-9] passed' "${cluster[@]}" npx --no -- vitest run "$file" ${title:+-t "$title"}
		return
	fi
	if [ -e build.mjs ]; then
		file=dist/$(basename "$file" .ts).js
	elif [ -d src ]; then
		file=dist/test/$(basename "$file" .ts).js
	fi
	# With --test, a file without a matching test would count as a passed test.
	repeat '^# pass [1-9]' "${cluster[@]}" node --test-reporter tap ${title:+"--test-name-pattern=$title"} "$file"
}

case $file in
*_test.go) stress_go ;;
*.py) stress_python ;;
*.ts | *.js) stress_typescript ;;
*) fail "$file is not a test file of Go, Python or TypeScript" ;;
esac
