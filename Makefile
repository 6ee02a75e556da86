# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0
#
# `make help` lists these targets. `make suite`, `make generate` and `make trials` list further jobs.

SHELL := /bin/bash
.SHELLFLAGS := -eu -o pipefail -c
.DEFAULT_GOAL := help
MAKEFLAGS += --no-builtin-rules --no-print-directory

export GO ?= go
PYTHON ?= python3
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
# These compile the model SDKs, Eino, an S3 server, etcd and NATS, which takes minutes. Only `make full` does that.
HEAVY_MODULES := client/internal/transient/sdktest examples/assistant internal/backupstore/s3/servertest sdk/eino tools/bench
MODULES := tools examples/postgres $(HEAVY_MODULES)

export TEST_TIMEOUT ?= 30m

PROTOS := $(patsubst api/%,%,$(sort $(wildcard api/*/*/*.proto))) $(notdir $(sort $(wildcard cluster/peer/peerpb/*.proto)))
PROTO_OUT := ..

# The settings that scripts/lib/jobs.sh expects.
JOB_SETTINGS = CACHE='$(CACHE)' TOOLS_DIR='$(TOOLS_DIR)' LINT='$(LINT)' MODULES='$(MODULES)' PYTHON='$(PYTHON)' PYTHON_DIR='$(PYTHON_DIR)'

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

assistant: build ## start the Go example of a tool-calling agent, with the flags in ARGS
	HAWSER_BINARY='$(CURDIR)/bin/hawser' $(GO) -C examples/assistant run . $(ARGS)

chat-ai-sdk: build ## start the TypeScript chat example; needs Node.js
	npm ci --include=dev --no-audit --no-fund -w hawserdb -w @hawserdb/ai-sdk
	npm run prepack -w hawserdb -w @hawserdb/ai-sdk
	cd sdk/typescript-ai-sdk && HAWSER_BINARY='$(CURDIR)/bin/hawser' node dist/examples/chat/main.js

test: ## run the quick tests of every package
	@bash scripts/test-go.sh quick

long: ## run the medium and long tests too: half an hour
	@bash scripts/test-go.sh medium
	@bash scripts/test-go.sh long

race: ## run the quick tests of every package under the race detector (SIZE=medium runs the medium tests)
	@bash scripts/test-race.sh

# $(value) keeps make from expanding a $ in the title of a test.
stress: export STRESS_TEST := $(value TEST)
stress: ## repeat the Go, Python or TypeScript test TEST under CPU load and pauses (COUNT, LOAD, PAUSE)
	@bash scripts/stress.sh '$(PYTHON_DIR)' "$$STRESS_TEST"

jepsen: ## check the guarantees under faults, for DURATION (2m)
	$(GO) run ./jepsen -duration $(or $(DURATION),2m)

lint_in = (set -x; cd $(1) && GOGC=300 $(LINT) run --allow-serial-runners --config '$(CURDIR)/.golangci.yml' $(2) ./...)

# For HEAVY_MODULES, the suites sdk-errors, assistant, s3, eino and bench run the linters that need types.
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
	@source scripts/lib/python.sh; tools=$$(environment '$(PYTHON_DIR)' "$$project_python" tools/site/requirements.txt); \
	cd tools/site; "$$tools/bin/python" -B build.py

suite: ## run the suite NAME, which is one step of check, full or explore; without NAME, list the suites
	@$(JOB_SETTINGS) bash scripts/suites.sh '$(NAME)'

check: ## run what CI runs: the same tests and seeds for every commit
	@bash .ci/check

full: ## run the checks of the store that CI omits; PART names other parts, or all (see docs/development/ci.md)
	@bash .ci/full $(PART)

explore: ## play new seeds for MINUTES (30) in all generators, or ONLY in some, such as ONLY='sim server'
	@bash .ci/explore '$(or $(MINUTES),30)' $(ONLY)

proto: ## regenerate the code of the .proto files
	cd tools && $(GO) run ./protogen -out '$(PROTO_OUT)' -module $(MODULE) -I ../api -I ../cluster/peer/peerpb $(PROTOS)

reference: ## regenerate the references of commands, errors, HTTP and Python
	$(GO) test -count=1 -run '^TestReference_' ./cmd/hawser ./gateway -args -reference.write
	$(PYTHON) sdk/python/reference.py >sdk/python/REFERENCE.md

generate: ## regenerate the other committed files of the kind NAME; without NAME, list the kinds
	@$(JOB_SETTINGS) bash scripts/generate.sh '$(NAME)'

DIST := dist

npm: build ## build the npm packages for this machine into dist/npm/, with ADAPTERS such as langgraph
	@$(PYTHON) deploy/packaging/npm.py '$(DIST)/npm' $(ADAPTERS)

packages: ## build every artefact of a release into dist/, for PLATFORMS (all)
	$(PYTHON) deploy/packaging/release.py '$(DIST)' $(PLATFORMS)

trials: ## list the trials, which measure speed, cost and recovery
	@$(call list,tests/trials/Makefile,16)

clean: ## remove what was built
	rm -rf bin dist
	$(GO) clean -testcache

locks: ## write the locks of the Python environments from their requirements; NEWEST=1 also raises the indirect dependencies
	bash scripts/lock-python.sh '$(PYTHON_DIR)'

deb: ## build the .deb for this machine into dist/
	$(PYTHON) deploy/packaging/release.py dist deb

rpm: ## build the .rpm for this machine into dist/
	$(PYTHON) deploy/packaging/release.py dist rpm

image: ## build the container image of the program, for this machine
	$(PYTHON) deploy/packaging/images.py hawser

# Whatever the umask is, other users, as in a container, must be able to install the wheels.
wheel: ## build the Python package, and the program hawser in a package for this machine, into dist/
	$(PYTHON) -m pip wheel --no-deps --wheel-dir '$(DIST)' ./sdk/python ./sdk/python/server
	chmod 644 '$(DIST)'/hawserdb*.whl

images: ## build the container images of the program and of the example agents, for this machine
	$(PYTHON) deploy/packaging/images.py

$(LINT):
	@echo "building golangci-lint into $(TOOLS_DIR): minutes the first time, once"
	@mkdir -p $(TOOLS_DIR)
	GOGC=400 $(GO) -C tools build -o $(LINT) github.com/golangci/golangci-lint/v2/cmd/golangci-lint

include tests/trials/Makefile
