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

job_recordings() { # the API and the data of the checked-out release, in internal/testutil/compat/testdata
	bash scripts/record-release.sh "$PYTHON_DIR"
}

run_job "$1"
