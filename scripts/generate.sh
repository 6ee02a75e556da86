#!/usr/bin/env bash
# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0
#
# `make generate NAME=...` writes files that are generated and committed.
set -euo pipefail
cd "$(dirname "$0")/.."
source scripts/lib/jobs.sh

job_costs() { # the expected values of TestCosts, and the tables of docs/performance.md that use them
	"$GO" test -count=1 -run '^TestCosts$' ./client ./fsm ./cluster/consensus -args -costs.write
	"$GO" -C tools test -count=1 -run '^TestPage$' ./capacity -args -write
}

job_console() { # the embedded files of the web console (needs Node.js)
	bash scripts/install-npm-packages.sh
	npm run build -w gateway/console
}

job_page() { # the files of the LangGraph server's page in the Python package (needs Node.js)
	bash scripts/install-npm-packages.sh
	npm run build -w sdk/python/page
}

job_screenshots() { # the manual's pictures (needs Node.js and Chromium)
	local package
	"$GO" build -o bin/ ./cmd/hawser
	use_python sdk/python/requirements-dev.txt sdk/python/tests/frameworks/requirements.txt
	export HAWSER_BINARY=$PWD/bin/hawser HAWSER_PYTHON=$python
	bash scripts/install-npm-packages.sh
	for package in gateway/console sdk/python/page; do
		(cd $package && node build.mjs --tests dist && node dist/screenshots.run.js)
	done
	(cd gateway/console && node dist/store-screenshots.run.js)
}

job_version() { # the version in all manifests, from cmd/hawser/version.go
	"$PYTHON" deploy/packaging/manifests.py
}

job_api() { # the lists of the API, in internal/testutil/compat/api; ONLY selects go, python or typescript
	local language package
	for language in ${ONLY:-go python typescript}; do
		case $language in
		go)
			"$GO" test -count=1 -vet=off -run '^TestReleased_(GoAPI|CommandLine|ExitCodes)$' ./internal/testutil/repotest ./cmd/hawser -args -api.write
			;;
		python)
			use_python sdk/python/requirements-dev.txt sdk/python/tests/frameworks/requirements.txt
			PYTHONPATH=sdk/python/src "$python" -B sdk/python/tests/released.py
			;;
		typescript)
			for package in sdk/typescript sdk/typescript-*; do
				(cd "$package" && bash ../../scripts/install-npm-packages.sh && npm run prepack && node ../typescript/dist/test/released.js --write)
			done
			;;
		*)
			echo "ONLY=$language is unknown; choose go, python or typescript" >&2
			exit 2
			;;
		esac
	done
}

job_recordings() { # the wire and the data of the checked-out release, in internal/testutil/compat
	bash scripts/record-release.sh "$PYTHON_DIR"
}

run_job "$1"
