#!/usr/bin/env bash
# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0
#
# `make suite NAME=...` runs one of these suites. Each must be a step of .ci/check, .ci/full or .ci/explore.
set -euo pipefail
cd "$(dirname "$0")/.."
source scripts/lib/jobs.sh
source scripts/lib/release.sh

lint_module() { # FOLDER: runs every linter, also those that `make lint` omits there
	local config=$PWD/.golangci.yml
	(cd "$1" && GOGC=300 "$LINT" run --allow-serial-runners --config "$config" ./...)
}

# The model SDKs have 250,000 lines of generated code, which take minutes to compile even without optimisation.
compile_sdks_quickly() {
	local owner
	for owner in openai anthropics; do GOFLAGS+=" '-gcflags=github.com/$owner/...=-N -l -dwarf=false'"; done
}

test_module() { # FOLDER: tests and lints a module
	make -s "$LINT"
	"$GO" -C "$1" test -count=1 -vet=off -timeout "$TEST_TIMEOUT" ./...
	lint_module "$1"
}

test_with_sdks() { # FOLDER: the same for a module that imports the model SDKs
	compile_sdks_quickly
	test_module "$1"
}

# Go.

job_medium() { # the quick and the medium Go tests
	bash scripts/test-go.sh medium
}

job_long() { # the long Go tests, or those below FOLDERS, or those EXCEPT some
	bash scripts/test-go.sh long
}

job_long-history() { # restore, back up and verify ten million versions of one agent
	HAWSER_TEST_ARCHIVE_VERSIONS=10000000 "${GO:-go}" test -count=1 -v -timeout 2h -run '^TestLongHistory$' ./internal/app/backupclient
}

job_aged() { # the quick Go tests that use a cluster, in aged clusters
	TEST_AGED=1 "$GO" test -short -vet=off -timeout "$TEST_TIMEOUT" ./client/... ./cluster ./cluster/recovery ./cmd/... \
		./examples/... ./gateway ./hawsertest ./internal/app/... ./internal/testutil/aged
}

job_race-modules() { # the nested modules that start goroutines, under the race detector
	# The assistant has no quick test that starts a goroutine, and its SDKs take minutes to compile.
	bash scripts/test-race.sh ${MODULES/examples\/assistant/}
}

job_go-newest() { # the client's quick tests with the newest Go release, whose encoding/json may have new rules
	local version
	version=$("$GO" list -m -f '{{.Version}}' go@latest)
	export GOTOOLCHAIN=go$version
	"$GO" version
	"$GO" test -short -vet=off -timeout "$TEST_TIMEOUT" ./client/...
}

job_fuzz() { # every fuzz target, for FUZZ_TIME (30s) each
	bash scripts/fuzz.sh "${FUZZ_TIME:-30s}"
}

job_source() { # the modules are tidy, and the generated code is current
	local module dir
	"$GO" mod tidy -diff
	for module in $MODULES; do (set -x && "$GO" -C "$module" mod tidy -diff); done
	"$GO" mod verify
	make -s proto PROTO_OUT="$temporary"
	for dir in api cluster/peer/peerpb; do
		if ! diff -ru --exclude='*.proto' --exclude='*.md' --exclude='*_test.go' "$dir" "$temporary/$dir"; then
			echo "generated code under $dir is out of date: run 'make proto' and commit the result" >&2
			exit 1
		fi
	done
	echo "the generated code is up to date"
}

job_api() { # the lists of the API are complete, as they must be in a release (needs Node.js)
	make generate NAME=api ONLY=
	if ! git diff --stat --exit-code HEAD -- internal/testutil/compat/api; then
		echo "the lists of the API were out of date: review the changes and commit them" >&2
		exit 1
	fi
}

job_cross() { # hawser and the client's tests compile for macOS and Windows
	local target
	"$GO" -C tools build -o "$TOOLS_DIR/crosscheck" ./crosscheck
	for target in darwin/arm64 windows/amd64; do
		"$TOOLS_DIR/crosscheck" $target ./cmd/hawser
		"$TOOLS_DIR/crosscheck" -tests $target ./client/...
	done
}

job_tools() { # the programs in tools
	"$GO" -C tools test -vet=off ./...
}

job_s3() { # the S3 client against a server, and that test's linters
	test_module internal/backupstore/s3/servertest
}

job_eino() { # the adapter for Eino, and its linters
	test_module sdk/eino
}

job_minio() { # the S3 client against the program MINIO, which micromamba installs by default
	local minio=${MINIO:-${CACHE}hawser-minio/bin/minio}
	command -v "$minio" || micromamba create -q -y -p "${CACHE}hawser-minio" -c conda-forge minio-server
	"$GO" -C internal/backupstore/s3/servertest test -count=1 -v -vet=off -run 'MinIO$' . -args -minio "$minio"
}

job_sdk-errors() { # the Go client with the errors and the responses of the model SDKs (needs Node.js)
	test_with_sdks client/internal/transient/sdktest
}

job_assistant() { # examples/assistant, while its worker and the leader are killed
	test_with_sdks examples/assistant
}

job_go-modules() { # `go get` and `go install` of the last commit, from a module proxy in a local folder
	compile_sdks_quickly
	bash deploy/test/go-modules.sh
}

job_examples() { # the example with PostgreSQL, and the benchmark (needs PostgreSQL, or HAWSER_SKIP_POSTGRES=1)
	# -v shows the skipped tests. The example's tests mostly wait for a TTL, so several run at once.
	"$GO" -C tools/bench test -v -timeout "$TEST_TIMEOUT" ./...
	"$GO" -C examples/postgres test -v -parallel 4 -timeout "$TEST_TIMEOUT" ./...
}

job_bench() { # a brief run of the benchmark with every system, and its linters
	make -s "$LINT"
	lint_module tools/bench
	(
		cd tools/bench/calls/typescript
		bash ../../../../scripts/install-npm-packages.sh
		npm run prepack --prefix ../../../../sdk/typescript
		PATH=$PWD/../../../../node_modules/.bin:$PATH npm run check
	)
	"$GO" -C tools/bench test -count=1 -v -timeout "$TEST_TIMEOUT" -run '^TestBench$' . -args \
		-systems hawser,etcd,nats,nats-history,postgres,postgres-3,floor
}

# Faults.

job_sim() { # the guarantees in virtual time: the saved cases, and SEEDS (120) minutes of faults, or new ones for MINUTES
	local length=(-seeds "${SEEDS:-120}")
	[ -z "${MINUTES:-}" ] || length=(-soak "${MINUTES}m")
	"$GO" run ./jepsen/sim -cases jepsen/sim/cases.txt
	"$GO" run ./jepsen/sim -seed "$TEST_SEED" "${length[@]}"
}

job_sim-mutants() { # the simulator finds the known defects
	"$GO" run ./jepsen/sim -mutants all -seed 1 -seeds 60 -duration 20s -pace 4 -parallel 1
}

job_jepsen-short() { # jepsen with the committed seed and its neighbour, so that one run begins aged
	"$GO" run ./jepsen -duration 30s -seed "$TEST_SEED"
	"$GO" run ./jepsen -duration 30s -seed $((TEST_SEED ^ 1))
}

job_jepsen-liveness() { # clients keep saving during lasting faults that leave a majority connected
	"$GO" run ./jepsen -liveness -seed "$TEST_SEED"
}

job_jepsen-mutants() { # jepsen finds the known defects; MUTANTS selects names, or a part such as 1/4
	"$GO" run ./jepsen -mutants "${MUTANTS:-all}" -duration 40s -seed "$TEST_SEED"
}

job_client-model() { # generated programs against the Go client, for DURATION (10m)
	"$GO" test -count=1 -v -timeout 0 ./client/internal/model -model.programs 150 -model.time "${DURATION:-10m}"
}

job_postgres-soak() { # transfers between agents and PostgreSQL under faults, for DURATION (1m)
	"$GO" -C examples/postgres test -count=1 -v -timeout "$TEST_TIMEOUT" -run '^TestSoak$' . -args -soak.duration="${DURATION:-1m}"
}

job_year() { # three nodes live through a year, and are restored from their backups (Linux on amd64)
	"$GO" test -count=1 -v -timeout 20m ./tests/year -args -year.python="$PYTHON"
}

job_old-data() { # the directories and backups of every release's killed nodes, and the floor; PROGRAMS names a folder that caches the programs
	local programs recording commit
	programs=$(realpath -m "${PROGRAMS:-${CACHE}hawser-releases}")
	for recording in internal/testutil/compat/testdata/*/data.tar.zst; do
		commit=$(basename "$(dirname "$recording")")
		[ -x "$programs/hawser-$commit" ] || "$GO" build -C "$(tree_of "$temporary" "$commit")" -o "$programs/hawser-$commit" ./cmd/hawser
	done
	"$GO" test -count=1 -v -timeout "$TEST_TIMEOUT" -run '^Test(KilledReleases|Floor_.*)$' ./tests/releases -args -releases.programs="$programs"
}

job_network() { # the three clients with dead connections, slow connections and failing name servers (Linux, needs Node.js)
	bash tests/network/run.sh "$PYTHON_DIR"
}

job_interruptions() { # each call of the three clients through each interruption; MARKER=full selects the other two thirds of the cells (needs Node.js)
	bash tests/interruptions/run.sh "$PYTHON_DIR" -m "${MARKER:-not full}"
}

# The previous release, which .ci/previous-release names.

job_served-upgrade() { # sleeping accounts vote after a rolling upgrade
	"$GO" run ./jepsen -workloads served-bank,claims -faults upgrade,kill-client -duration 1m -seed "$TEST_SEED"
}

job_interrupted-previous() { # the votes and runners of the previous release's clients on these nodes (needs Node.js)
	local unsent='step-errors or ReportStepError' # requests that those clients never send
	CLIENTS=previous bash tests/interruptions/run.sh "$PYTHON_DIR" -k "test_cell and (yes_ or no_ or run or serve) and not ($unsent)"
}

job_stream-upgrade() { # streams of the previous release's Python and TypeScript through a rolling upgrade (needs Node.js)
	local tree
	use_hawser
	bash scripts/install-npm-packages.sh
	tree=$(tree_of "$temporary" previous sdk/typescript/test/upgrade-client.ts)
	"$GO" build -C "$tree" -o hawser ./cmd/hawser
	node_modules/.bin/tsc -p "$tree/sdk/typescript"
	PYTHONPATH=$tree/sdk/python/src:sdk/python/bench "$PYTHON" tests/upgrade/run.py "$tree"
}

# Installation.

job_install() { # the packages outside the checkout, and the quickstart's agent through a kill -9
	use_python sdk/python/requirements-dev.txt
	# The test of the git URL installs the last commit. These variables apply the lock to the tests' environments.
	PIP_CONSTRAINT=$("$python" -m pip config get global.constraint)
	export PIP_CONSTRAINT PIP_BUILD_CONSTRAINT=$PIP_CONSTRAINT
	cd sdk/python
	PYTHONDONTWRITEBYTECODE=1 PYTHONPATH=src "$python" -m pytest -p no:cacheprovider --durations 5 -m "${MARKER:-not full}" tests/test_install.py
}

job_extras() { # each extra of the Python package, with the newest releases that it allows
	use_hawser
	use_python sdk/python/requirements-dev.txt
	cd sdk/python
	PYTHONPATH=src "$python" -m pytest -p no:cacheprovider -m full tests/extras
}

job_libraries() { # programs beside gunicorn, Celery, eventlet, nest_asyncio, msw and nock, and ordinary programs in both releases
	use_hawser
	(
		cd tests/libraries
		bash ../../scripts/install-npm-packages.sh
		npm run prepack --prefix ../../sdk/typescript
		PATH=$PWD/../../node_modules/.bin:$PATH npm run check
		npm test
	)
	use_python sdk/python/tests/libraries/requirements.txt
	cd sdk/python
	PYTHONPATH=src "$python" -m pytest -p no:cacheprovider -rxfE tests/libraries
}

# The LangGraph server.

job_aegra() { # Aegra's end-to-end tests; AEGRA_GIT names a copy of its repository
	use_hawser
	use_python sdk/python/bench/requirements-aegra.txt tests/langgraph-server/aegra/requirements.txt
	PYTHONPATH=sdk/python/src:sdk/python/bench "$python" tests/langgraph-server/aegra/run.py
}

job_projects() { # public LangGraph projects; ONLY selects, and PROJECTS_GIT names a folder with their repositories
	[ -z "${PROJECTS_GIT:-}" ] || PROJECTS_GIT=$(cd "$PROJECTS_GIT" && pwd)
	use_hawser
	use_python tests/langgraph-server/projects/requirements.txt
	PYTHONPATH=sdk/python/src:sdk/python/tests "$python" tests/langgraph-server/projects/run.py "${CACHE}hawser-projects" ${ONLY:-}
}

job_server-oldest() { # the LangGraph server with the oldest releases that its extra allows
	use_hawser
	use_python sdk/python/tests/frameworks/requirements-oldest.txt
	cd sdk/python
	PYTHONPATH=src "$python" -m pytest -p no:cacheprovider \
		tests/test_cron.py tests/frameworks/test_server_{api,calls,deploys,factories,faults,namespaces,projects,results,safety,webapp}.py
}

job_frontends() { # both React hooks and agent-chat-ui (needs Node.js, Chromium and GitHub)
	use_hawser
	bash scripts/test-frontends.sh "$PYTHON_DIR"
}

job_proxy() { # the example with several clusters behind HAProxy (needs Debian's package haproxy)
	use_hawser
	use_python sdk/python/requirements-dev.txt sdk/python/tests/frameworks/requirements.txt
	PYTHONPATH=sdk/python/src:sdk/python/bench "$python" -m pytest -q -p no:cacheprovider examples/clusters/tests
}

# Deployments.

job_alerts() { # the rules of the alerts (needs Debian's package prometheus)
	cd deploy/packaging/prometheus
	"${PROMTOOL:-promtool}" check rules ../../hawser/files/hawser.rules.yaml
	"${PROMTOOL:-promtool}" test rules hawser.rules.test.yaml
}

job_alerts-live() { # alerts of a cluster that Prometheus watches (needs Debian's package prometheus)
	make build
	"$GO" build -o bin/badsave ./deploy/packaging/prometheus/badsave
	"$PYTHON" deploy/packaging/prometheus/try_alerts.py "$PWD/bin/hawser" "$PWD/bin/badsave" "${PROMETHEUS:-prometheus}"
}

job_deploy() { # the chart, the .deb and Compose under kills (Debian, as root)
	bash deploy/test/deploy.sh "$PYTHON_DIR"
}

job_kubernetes() { # the chart in a real Kubernetes: all SCENARIOS take half an hour (as root)
	bash deploy/test/kubernetes.sh "$PYTHON_DIR" "${CACHE}hawser-kubernetes"
}

run_job "$1"
