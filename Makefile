# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0
#
# `make help` lists the everyday targets, and `make trials` those in tests/trials/Makefile.
# Targets with a single # here are steps of CI, or rarely needed.

SHELL := /bin/bash
.SHELLFLAGS := -eu -o pipefail -c
.DEFAULT_GOAL := help
MAKEFLAGS += --no-builtin-rules --no-print-directory

export GO ?= go
PYTHON ?= python3
PROMTOOL ?= promtool
MODULE := github.com/hawserdb/hawser

# Every target builds as a release does, without C and without paths, so that all share one build
# cache. Debug tables and frequent garbage collections would cost the compiler a third of its time.
export CGO_ENABLED := 0
BUILD_FLAGS := -trimpath -gcflags=all=-dwarf=false
export GOFLAGS := $(strip $(filter-out $(BUILD_FLAGS),$(shell $(GO) env GOFLAGS)) $(BUILD_FLAGS))

# Randomized tests use the committed seed. `make explore` draws new ones.
export TEST_SEED := $(or $(TEST_SEED),$(shell cat .ci/seed))

# Tools and environments are installed once, outside the tree.
CACHE := $(dir $(shell $(GO) env GOCACHE))
TOOLS_KEY := $(shell { cat tools/go.mod tools/go.sum; $(GO) env GOVERSION GOOS GOARCH; } | cksum | cut -d' ' -f1)
TOOLS_DIR ?= $(CACHE)hawser-tools/$(TOOLS_KEY)
PYTHON_DIR ?= $(CACHE)hawser-python
LINT := $(TOOLS_DIR)/golangci-lint

# Folders with a go.mod of their own: what they require reaches no user of the root module.
SDK_TEST := client/internal/transient/sdktest
# These two compile the model SDKs, etcd and NATS, which takes minutes. Only `make full` does that.
HEAVY_MODULES := $(SDK_TEST) tools/bench
MODULES := tools examples/postgres sdk/eino internal/backupstore/s3/servertest $(HEAVY_MODULES)

export TEST_TIMEOUT ?= 30m
FUZZ_TIME ?= 30s

PROTOS := $(patsubst api/%,%,$(sort $(wildcard api/*/*/*.proto))) $(notdir $(sort $(wildcard cluster/peer/peerpb/*.proto)))
GENERATED_DIRS := api cluster/peer/peerpb

# No target is a file, although some have the name of a folder.
.PHONY: $(shell grep -ohE '^[a-z-]+:' Makefile tests/trials/Makefile | tr -d :)

list = grep -hE '^[a-z-]+:.*\#\#' $(1) | sed -E 's/:.*\#\# /\t/' | awk -F'\t' '{printf "  make %-$(2)s %s\n", $$1, $$2}'

help:
	@$(call list,Makefile,11)

# The commit and date of a build, for `hawser version`; nothing without git.
STAMP = $(shell commit=$$(git describe --always --dirty --abbrev=8 --exclude='*' 2>/dev/null) && \
	git log -1 --format="-X main.stampedCommit=$$commit -X main.stampedDate=%cs" 2>/dev/null)

build: ## build bin/hawser
	@bash scripts/build.sh -ldflags '$(STAMP)' -o bin/

demo: build ## build, kill a leader, an owner and a coordinator, and inspect a snapshot (STATES=dir for real states)
	bin/hawser demo $(if $(STATES),--states '$(STATES)')

.PHONY: chat-ai-sdk
chat-ai-sdk: build ## start the TypeScript chat example; needs Node.js 22
	cd sdk/typescript && npm ci --include=dev --no-audit --no-fund && npm run prepack
	cd sdk/typescript-ai-sdk && npm ci --include=dev --no-audit --no-fund && npm run prepack
	cd sdk/typescript-ai-sdk && HAWSER_BINARY='$(CURDIR)/bin/hawser' node dist/examples/chat/main.js

test: ## run the quick tests of every package
	@bash scripts/test-go.sh quick

long: medium long-only ## run the medium and long tests too: half an hour

race: ## run the quick tests of every package under the race detector (SIZE=medium runs the medium tests)
	@bash scripts/test-race.sh

# $(value) keeps make from expanding a $ in the title of a test.
stress: export STRESS_TEST := $(value TEST)
stress: ## repeat the Go, Python or TypeScript test TEST under CPU load and pauses (COUNT, LOAD, PAUSE)
	@bash scripts/stress.sh '$(PYTHON_DIR)' "$$STRESS_TEST"

fuzz: ## run every fuzz target for FUZZ_TIME (30s)
	bash scripts/fuzz.sh $(FUZZ_TIME)

jepsen: ## check the guarantees under faults, for DURATION (2m)
	$(GO) run ./jepsen -duration $(or $(DURATION),2m)

lint_in = (set -x; cd $(1) && GOGC=300 $(LINT) run --allow-serial-runners --config '$(CURDIR)/.golangci.yml' $(2) ./...)

# For HEAVY_MODULES, sdk-errors and bench-test run the linters that need types.
lint: $(LINT) ## run golangci-lint, which includes go vet and the formatters
	@for module in . $(filter-out $(HEAVY_MODULES),$(MODULES)); do $(call lint_in,$$module); done
	@for module in $(HEAVY_MODULES); do $(call lint_in,$$module,--fast-only); done

fmt: $(LINT) ## format the code (gofumpt, gci)
	$(LINT) fmt ./...
	@for module in $(MODULES); do (set -x; cd $$module && $(LINT) fmt --config '$(CURDIR)/.golangci.yml' ./...); done

types: ## run the linter and the type checker on the Python code
	bash scripts/lint-python.sh '$(PYTHON_DIR)'

python: ## test the Python package
	bash scripts/test-python.sh '$(PYTHON_DIR)'

model: ## play the model test's saved cases against real workers, or generated plans for MINUTES
	bash scripts/test-model.sh '$(PYTHON_DIR)'

typescript: ## check and test the TypeScript package
	bash scripts/test-typescript.sh '$(CACHE)hawser-node'

frameworks: ## test the adapters for agent frameworks, also while leaders are killed (PART=server or NEWEST=1)
	bash scripts/test-frameworks.sh '$(PYTHON_DIR)'

console: ## check the web console, and test it in Chromium
	bash scripts/test-console.sh

docs: ## build the manual's site into dist/site (needs Python and Node.js)
	cd tools/site && npm ci --no-audit --no-fund
	@source scripts/lib/python.sh; tools=$$(environment '$(PYTHON_DIR)' "$${pythons[-1]}" tools/site/requirements.txt); \
	cd tools/site; "$$tools/bin/python" -B build.py

# Without a PostgreSQL they fail, unless HAWSER_SKIP_POSTGRES=1. With -v, so that what
# was skipped says so; they mostly wait for a time to live, so some at once.
examples: ## test the example with PostgreSQL, and the benchmark
	$(GO) -C tools/bench test -v -timeout $(TEST_TIMEOUT) ./...
	$(GO) -C examples/postgres test -v -parallel 4 -timeout $(TEST_TIMEOUT) ./...

deploy: ## test the chart, the .deb and Compose under kills (Debian, as root)
	bash deploy/test/deploy.sh '$(PYTHON_DIR)'

kubernetes: ## operate the chart in a real Kubernetes: all SCENARIOS take half an hour (as root)
	bash deploy/test/kubernetes.sh '$(PYTHON_DIR)' '$(CACHE)hawser-kubernetes'

check: ## run what CI runs: the same tests and seeds for every commit
	@bash .ci/check

full: ## run the checks that CI omits: hours, or at most 30 minutes for one PART (see CONTRIBUTING.md)
	@bash .ci/full $(PART)

explore: ## play new seeds for MINUTES (30) in all generators, or ONLY in some, such as ONLY='sim server'
	@bash .ci/explore '$(or $(MINUTES),30)' $(ONLY)

proto: ## regenerate the code of the .proto files
	cd tools && $(GO) run ./protogen -out .. -module $(MODULE) -I ../api -I ../cluster/peer/peerpb $(PROTOS)

reference: ## regenerate the references of commands, errors, HTTP and Python
	$(GO) test -count=1 -run '^TestReference_' ./cmd/hawser ./gateway -args -reference.write
	$(PYTHON) sdk/python/reference.py >sdk/python/REFERENCE.md

DIST := dist

npm: build ## build the npm packages for this machine into dist/npm/, with ADAPTERS such as langgraph
	@$(PYTHON) deploy/packaging/npm.py '$(DIST)/npm' $(ADAPTERS)

packages: ## build every artefact of a release into dist/, for PLATFORMS (all)
	$(PYTHON) deploy/packaging/release.py '$(DIST)' $(PLATFORMS)

trials: ## list the trials and measurements
	@$(call list,tests/trials/Makefile,16)

clean: ## remove what was built
	rm -rf bin dist
	$(GO) clean -testcache

include tests/trials/Makefile

# Steps of `make check`, `make full` and `make explore`.

medium: # run the quick and the medium tests
	@bash scripts/test-go.sh medium

long-only: # run the long tests, or those below FOLDERS, or those EXCEPT some
	@bash scripts/test-go.sh long

race-modules: # run the nested modules that start goroutines under the race detector
	@bash scripts/test-race.sh $(MODULES)

# The model SDKs have 250,000 lines of generated code, which take minutes to compile even without optimisation.
sdk-errors: GOFLAGS += $(foreach owner,openai anthropics,'-gcflags=github.com/$(owner)/...=-N -l -dwarf=false')
sdk-errors: $(LINT) # test and lint how the Go client classifies the errors of the model SDKs (needs Node.js)
	$(GO) -C $(SDK_TEST) test -count=1 -vet=off ./...
	@$(call lint_in,$(SDK_TEST))

bench-test: $(LINT) # lint the benchmark, and run it briefly with every system
	@$(call lint_in,tools/bench)
	$(GO) -C tools/bench test -count=1 -v -timeout $(TEST_TIMEOUT) -run '^TestBench$$' . -args -systems hawser,etcd,nats,nats-history,postgres,postgres-3,floor

chats: # compare generated chats with the plain AI SDK: PLANS (12), or for MINUTES
	PART=chats bash scripts/test-frameworks.sh '$(PYTHON_DIR)'

workflows: # play generated programs of the Workflow SDK: PLANS (12), or for MINUTES
	PART=workflows bash scripts/test-frameworks.sh '$(PYTHON_DIR)'

workflows-next: # run the Workflow SDK in a Next.js build, through a kill and a rolling deploy
	PART=workflow-next bash scripts/test-frameworks.sh '$(PYTHON_DIR)'

client-model: # play generated programs against the Go client for DURATION (10m)
	$(GO) test -count=1 -v -timeout 0 ./client/internal/model -model.programs 150 -model.time $(or $(DURATION),10m)

# The test of the git URL installs the last commit. The variables apply the lock to the environments that the tests create.
install-test: # install the packages outside the checkout, and run the quickstart's agent through a kill -9
	@source scripts/lib/python.sh; tools=$$(environment '$(PYTHON_DIR)' "$${pythons[-1]}" sdk/python/requirements-dev.txt); \
	lock=$$("$$tools/bin/python" -m pip config get global.constraint); export PIP_CONSTRAINT=$$lock PIP_BUILD_CONSTRAINT=$$lock; \
	cd sdk/python; PYTHONDONTWRITEBYTECODE=1 PYTHONPATH=src "$$tools/bin/python" -m pytest -p no:cacheprovider --durations 5 \
		-m '$(or $(MARKER),not full)' tests/test_install.py

extras: build # install each extra of the Python package with the newest releases that it allows, and run a program with it
	@source scripts/lib/python.sh; tools=$$(environment '$(PYTHON_DIR)' "$${pythons[-1]}" sdk/python/requirements-dev.txt); \
	cd sdk/python; PYTHONPATH=src HAWSER_BINARY='$(CURDIR)/bin/hawser' "$$tools/bin/python" -m pytest -p no:cacheprovider -m full tests/extras

jepsen-short: # run jepsen with the committed seed
	$(AT_MOST_4M) $(GO) run ./jepsen -duration 30s -seed $(TEST_SEED)

# An interrupt lets jepsen clean up.
AT_MOST_4M := $(if $(shell command -v timeout),timeout --signal=INT --kill-after=20 240)

tools-test: # test the programs in tools, and the S3 client against a server
	$(GO) -C tools test -vet=off ./...
	$(GO) -C internal/backupstore/s3/servertest test -vet=off ./...

MINIO ?= $(CACHE)hawser-minio/bin/minio

minio: # test the S3 client against the program MINIO, which micromamba installs by default
	command -v '$(MINIO)' || micromamba create -q -y -p '$(CACHE)hawser-minio' -c conda-forge minio-server
	$(GO) -C internal/backupstore/s3/servertest test -count=1 -v -vet=off -run 'MinIO$$' . -args -minio '$(MINIO)'

source-check: # check that the modules are tidy, and the generated code is current
	$(GO) mod tidy -diff
	@for module in $(MODULES); do (set -x; $(GO) -C $$module mod tidy -diff); done
	$(GO) mod verify
	@fresh=$$(mktemp -d); trap 'rm -rf "$$fresh"' EXIT; \
	(cd tools && $(GO) run ./protogen -out "$$fresh" -module $(MODULE) -I ../api -I ../cluster/peer/peerpb $(PROTOS)); \
	for dir in $(GENERATED_DIRS); do \
		diff -ru --exclude='*.proto' --exclude='*.md' --exclude='*_test.go' "$$dir" "$$fresh/$$dir" || \
			{ echo "generated code under $$dir is out of date: run 'make proto' and commit the result"; exit 1; }; \
	done; \
	echo "generated code of $(words $(PROTOS)) .proto files is up to date"

# os/arch pairs that ./cmd/hawser must build for, without cgo.
CROSS := darwin/arm64 windows/amd64

cross: # check that hawser compiles for other systems
	@$(GO) -C tools build -o $(TOOLS_DIR)/crosscheck ./crosscheck
	@for target in $(CROSS); do $(TOOLS_DIR)/crosscheck $$target ./cmd/hawser; done

alerts: # check and test the alerts for Prometheus (needs promtool, of Debian's package prometheus)
	cd deploy/packaging/prometheus && $(PROMTOOL) check rules ../../hawser/files/hawser.rules.yaml && $(PROMTOOL) test rules hawser.rules.test.yaml

# Files that are generated and committed.

costs: # record the costs of saves and restores for TestCosts, and update the tables of docs/performance.md from them
	$(GO) test -count=1 -run '^TestCosts$$' ./client ./fsm ./cluster/consensus -args -costs.write
	$(GO) -C tools test -count=1 -run '^TestPage$$' ./capacity -args -write

locks: # write the locks of the Python environments from their requirements; NEWEST=1 also raises the indirect dependencies
	bash scripts/lock-python.sh '$(PYTHON_DIR)'

console-build: # write the files of the web console that are embedded, from their source (needs Node.js)
	cd gateway/console && npm ci --no-audit --no-fund && npm run build

page-build: # write the files of the LangGraph server's page into the Python package (needs Node.js)
	cd sdk/python/page && npm ci --no-audit --no-fund && npm run build

screenshots: # take the manual's pictures again (needs Node.js and Chromium)
	$(GO) build -o bin/ ./cmd/hawser
	cd gateway/console && npm ci --no-audit --no-fund && node build.mjs --tests dist && HAWSER_BINARY='$(CURDIR)/bin/hawser' node dist/screenshots.run.js
	@source scripts/lib/python.sh; tools=$$(environment '$(PYTHON_DIR)' "$${pythons[-1]}" sdk/python/requirements-dev.txt sdk/python/tests/frameworks/requirements.txt); \
	cd sdk/python/page && npm ci --no-audit --no-fund && node build.mjs --tests dist && \
	HAWSER_PYTHON="$$tools/bin/python" HAWSER_BINARY='$(CURDIR)/bin/hawser' node dist/screenshots.run.js

# Releases.

version: # copy the version from cmd/hawser/version.go to all manifests
	$(PYTHON) deploy/packaging/manifests.py

released: # record what the checked-out commit offers, in internal/testutil/compat/testdata
	bash scripts/record-release.sh '$(PYTHON_DIR)'

deb: # build the .deb for this machine into dist/
	$(PYTHON) deploy/packaging/release.py dist deb

rpm: # build the .rpm for this machine into dist/
	$(PYTHON) deploy/packaging/release.py dist rpm

image: # build the container image of the program, for this machine
	$(PYTHON) deploy/packaging/images.py hawser

# Whatever the umask is, other users, as in a container, must be able to install the wheels.
wheel: # build the Python package, and the program hawser in a package for this machine, into dist/
	$(PYTHON) -m pip wheel --no-deps --wheel-dir '$(DIST)' ./sdk/python ./sdk/python/server
	chmod 644 '$(DIST)'/hawserdb*.whl

images: # build the container images of the program and of the example agents, for this machine
	$(PYTHON) deploy/packaging/images.py

$(LINT):
	@echo "building golangci-lint into $(TOOLS_DIR): minutes the first time, once"
	@mkdir -p $(TOOLS_DIR)
	GOGC=400 $(GO) -C tools build -o $(LINT) github.com/golangci/golangci-lint/v2/cmd/golangci-lint
