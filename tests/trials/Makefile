# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0
#
# Trials measure speed, cost and recovery, and take minutes to hours. `make trials` lists them.
# Each target must be a step of .ci/full or .ci/explore, or be listed in docs/releasing.md.

ifndef TOOLS_KEY
$(error run make in the repository's root, whose Makefile includes this file)
endif

BENCH ?= .
# The commit of the release from which `make operator` and `make zones` upgrade.
PREVIOUS := $(shell cat .ci/previous-release)

jepsen-soak: ## run after run for DURATION (8h); the report is soak.md in OUT (a new /tmp/hawser-soak-TIME)
	$(GO) run ./jepsen -duration 1m -soak $(or $(DURATION),8h) $(if $(SEED),-seed $(SEED)) -out $(or $(OUT),/tmp/hawser-soak-$$(date +%Y%m%d-%H%M%S))

drill: ## 20 agents under supervision, with faults of all kinds, for DURATION (3m)
	$(GO) test -count=1 -v -timeout 40m -run '^TestDrill$$' ./client/recovery -args -drill.agents=20 -drill.duration=$(or $(DURATION),3m)

outages: ## 20 agents while services, processes and nodes fail, for DURATION (10m); writes tools/bench/results/outages.md
	$(GO) test -count=1 -v -timeout 60m -run '^TestOutages$$' ./cmd/hawser -args -outages.agents=20 -outages.duration=$(or $(DURATION),10m) -outages.report=$(CURDIR)/tools/bench/results/outages.md

fleet: ## thousands of live agents through overloads; ONLY selects trials, and NODES and CLIENTS name a release (needs Node.js)
	bash tests/fleet/run.sh $(if $(AGENTS),--agents $(AGENTS)) $(ONLY)

fleet-guards: ## the delays of one agent and of fifty, in virtual time, beside those of the release BASELINE
	bash tests/fleet/guards/run.sh

pool-takeover: ## cut off one of 5 processes with 1,000 agents, kill one of MEMBERS (20) with AGENTS (10000), and measure how soon the agents run again
	$(GO) test -count=1 -v -timeout 10m -run '^TestRunPool$$' ./client/agent -args -pool.agents=1000 -pool.members=5 -pool.nodes=3
	$(GO) test -count=1 -v -timeout 10m -run '^TestRunPool_Processes$$' ./client/agent -args -fleet.agents=$(or $(AGENTS),10000) -fleet.members=$(or $(MEMBERS),20) -fleet.nodes=3

takeover: ## kill the owner of an agent TRIALS (50) times, and judge how soon its successor saves, or does the next step
	$(GO) test -count=1 -v -timeout 60m -run '^TestTakeover_Trials$$' ./cmd/hawser -args -takeover.trials=$(or $(TRIALS),50)
	$(GO) test -count=1 -v -timeout 60m -run '^TestRun_CrashToNextStep$$' ./client/agent -args -crash.trials=$(or $(TRIALS),50)

failover: ## kill, freeze, stop and cut off the leader TRIALS (30) times each, and judge the gaps in writes
	$(GO) test -count=1 -v -timeout 60m -run '^TestFailover_' ./cmd/hawser -args -failover.trials=$(or $(TRIALS),30)

calm: ## check that no election happens while a cluster is idle, loaded or starved, for DURATION (1m) each
	$(GO) test -count=1 -v -timeout 60m -run '^TestCalm$$' ./cmd/hawser -args -calm.duration=$(or $(DURATION),1m)

operator: ## an operator's chores under load for DURATION (1h), the faults of a bad week, and the commands for working agents (needs Python and Node.js)
	$(GO) test -count=1 -v -timeout 30m -run '^TestOperator' ./cmd/hawser
	cd sdk/typescript && bash ../../scripts/install-npm-packages.sh && npx tsc
	@old=$$(mktemp -d); trap 'rm -rf "$$old"' EXIT; \
	git archive $(PREVIOUS) | tar -x -C "$$old"; $(GO) build -C "$$old" -o hawser ./cmd/hawser; \
	$(GO) test -count=1 -v -timeout 3h -parallel 6 -run '^TestOperator' ./tests/trials -args -operator.duration=$(or $(DURATION),1h) -operator.previous="$$old/hawser"

bench: ## run the benchmarks (BENCH=regexp)
	$(GO) test -run '^$$' -bench '$(BENCH)' -benchmem -timeout 30m ./...

# BASELINE names another hawser program, such as that of the last release, whose nodes run in alternating rounds.
BASELINE_FLAG = $(if $(BASELINE),-baseline '$(abspath $(BASELINE))')

# Needs an idle machine with PostgreSQL and strace. docs/development/tests.md gives its duration.
bench-peers: build ## compare with etcd, NATS and PostgreSQL, ROUNDS (3) times; writes tools/bench/results/peers.md
	$(GO) -C tools/bench run . -hawser '$(CURDIR)/bin/hawser' -out '$(abspath $(or $(OUT),tools/bench/results))' -rounds $(or $(ROUNDS),3) \
		-duration $(or $(DURATION),5s) $(if $(SYSTEMS),-systems $(SYSTEMS)) $(if $(WORKS),-works $(WORKS)) -fsyncs=$(or $(FSYNCS),true) $(BASELINE_FLAG)

ZONE_FLAGS = -delays -systems hawser,etcd,postgres -works save-1
REGION_FLAGS = -round-trip $(RTT) -systems hawser,etcd -works save-1,restore-1,step-1,save-random,save-medium,save-large,save-beside,save-uploads,leader-killed,leader-frozen

bench-delays: build ## compare a lone save with etcd's and PostgreSQL's, with 2 ms more per fsync and 0.5 ms per packet (as root; needs strace); RTT=150ms compares regions instead
	$(GO) -C tools/bench run -exec 'unshare --net' . -hawser '$(CURDIR)/bin/hawser' -out '$(abspath $(or $(OUT),$(DIST)/delays))' \
		-rounds $(or $(ROUNDS),3) -duration $(or $(DURATION),5s) $(if $(RTT),$(REGION_FLAGS),$(ZONE_FLAGS)) $(BASELINE_FLAG)

# Each script in sdk/python/bench describes its own variables. STATES names a directory of recorded histories.
bench-python: build ## compare the Python and TypeScript packages with PostgreSQL, DBOS and Aegra, ROUNDS (3) times; ONLY=states selects
	bash scripts/bench-python.sh '$(PYTHON_DIR)' $(ONLY)

bench-calls: ## measure each kind of call through each interface, beside PostgreSQL; ONLY, INTERFACES and SIZES select, and NODES and CLIENTS name a release (as root)
	bash tools/bench/calls/run.sh '$(PYTHON_DIR)' $(if $(ONLY),'$(ONLY)')

chat-clusters: build ## compare the chat turns of two clusters and of one, whose nodes have equal CPU quotas (as root; needs haproxy)
	source scripts/lib/python.sh && \
	tools=$$(environment '$(PYTHON_DIR)' "$$project_python" sdk/python/requirements-dev.txt sdk/python/tests/frameworks/requirements.txt) && \
	PYTHONPATH=sdk/python/src:sdk/python/bench HAWSER_BINARY='$(CURDIR)/bin/hawser' "$$tools/bin/python" examples/clusters/tests/measure.py

neighbours: ## measure how much large saves, archives and other work slow the small saves of CLIENTS (1)
	$(GO) test -count=1 -v -timeout 30m -run '^TestNeighbours$$' ./tests/trials -args -neighbours.clients=$(or $(CLIENTS),1) \
		-neighbours.duration=$(or $(DURATION),10s) -neighbours.rounds=$(or $(ROUNDS),3) -neighbours.large=104857600 -neighbours.old=40000

# It first fills a store of 7 GB. In all it takes about 8 minutes, and 18 with DELTAS=1.
growth: ## save and restore with a thousand agents and with AGENTS (1000000), with VERSIONS (10) each; DELTAS=1 saves differences
	$(GO) test -count=1 -v -timeout 90m -run '^TestGrowth$$' ./tests/trials -args -growth.agents=$(or $(AGENTS),1000000) \
		-growth.versions=$(or $(VERSIONS),10) -growth.clients=$(or $(CLIENTS),64) -growth.duration=$(or $(DURATION),60s) $(if $(DELTAS),-growth.deltas)

# PART=versions or PART=files runs one kind of store, and STEPS selects steps. It needs about 40 GB of disk space.
# STORES names a directory that keeps the filled stores for later runs, and STEPS=fill only fills them.
size: ## an operator's commands with AGENTS (500000) of VERSIONS (20), with FILES (300000) blob files, and with a tenth of each
	$(GO) test -count=1 -v -timeout 8h -run '^TestSize$$/$(PART)' ./tests/trials -args -size.agents=$(or $(AGENTS),500000) \
		-size.versions=$(or $(VERSIONS),20) -size.files=$(or $(FILES),300000) -size.steps='$(STEPS)' $(if $(STORES),-growth.stores='$(abspath $(STORES))')

increments: ## measure the bytes of increments, their time with AGENTS (1000000) idle agents, and saves during ROUNDS (12) of them
	$(GO) test -run '^$$' -bench '^BenchmarkIncrement_' -benchtime $(or $(ROUNDS),12)x -timeout 30m ./fsm -args -increments.idle=$(or $(AGENTS),1000000)
	$(GO) test -run '^$$' -bench '^BenchmarkIncrement_' -benchtime $(or $(ROUNDS),12)x -timeout 30m ./cluster -args \
		-increments.clients=$(or $(CLIENTS),1) -increments.every=$(or $(EVERY),5s)

year-costs: ## report the CPU time and disk space of each month of a year, with CUSTOMERS (16) per shop in ten days
	$(GO) test -count=1 -v -timeout 60m ./tests/year -args -year.python='$(PYTHON)' -year.customers=$(or $(CUSTOMERS),16)

large-store: ## save, restore, restart and catch up with a store of ten times a node's MEMORY (256 MiB; as root)
	$(GO) test -count=1 -v -timeout 90m -run '^TestLargeStore$$' ./tests/trials -args -growth.memory=$(or $(MEMORY),256) \
		-growth.agents=$$((400 * $(or $(MEMORY),256))) -growth.versions=10 -growth.size=2500 -growth.clients=64 -growth.duration=$(or $(DURATION),20s)

# PART selects stalls, small-volume, small-node or large-saves. PROGRAM replaces the nodes' program.
disks: ## run nodes on slow, stalled and small volumes and in 512 MiB, and compare large saves with etcd's and BASELINE's (as root; needs FUSE)
	$(GO) -C tools/bench build -o '$(CURDIR)/bin/bench' .
	$(GO) test -count=1 -v -timeout 60m -exec 'unshare --mount' -run '^TestDisks$$/$(PART)' ./tests/trials -args -disks.bench='$(CURDIR)/bin/bench' \
		-disks.program='$(abspath $(PROGRAM))' -disks.baseline='$(abspath $(BASELINE))' -disks.rounds=$(or $(ROUNDS),3) -disks.duration=$(or $(DURATION),8s)

clusters: ## compare the saves of 1, 2 and 4 independent clusters whose nodes have equal CPU quotas (as root)
	$(GO) test -count=1 -v -timeout 30m -run '^TestIndependentClusters$$' ./tests/trials -args -clusters.duration=$(or $(DURATION),8s) -clusters.rounds=$(or $(ROUNDS),3)

zones: ## upgrade a cluster in zones, and time its recovery from the loss of a node, a zone and the site
	@old=$$(mktemp -d); trap 'rm -rf "$$old"' EXIT; \
	git archive $(PREVIOUS) | tar -x -C "$$old"; $(GO) build -C "$$old" -o hawser ./cmd/hawser; \
	$(GO) test -count=1 -v -run '^TestZones$$' ./tests/trials -args -zones.released="$$old/hawser"

lost-zone: ## simulate the loss of a zone for DURATION (24h) of virtual time, and its return; a day takes about 7 CPU minutes
	$(GO) run ./jepsen/sim -seed 1 -duration 10s -drift 0 -voters 3 -standbys 1 -round-trip 2ms -workloads register -faults lose-zone@2s+$(or $(DURATION),24h)

queues: ## compare workers with AGENTS (1000000) finished runs or sleeping agents and with none, and a wake-up with a save; PART=sleeping runs one part
	$(GO) test -count=1 -v -timeout 60m -run '^TestQueueCosts$$/$(PART)' ./tests/trials -args -queues.agents=$(or $(AGENTS),1000000) \
		-queues.duration=$(or $(DURATION),60s) -queues.settle=$(or $(SETTLE),2)

cluster-costs: ## compare three idle nodes with one, and voted transactions with saves, in ROUNDS (3) of DURATION (4s)
	$(GO) test -count=1 -v -timeout 30m -run '^TestClusterCosts$$' ./tests/trials -args -costs.rounds=$(or $(ROUNDS),3) -costs.duration=$(or $(DURATION),4s)

streams: ## measure a first chunk, STREAMS (500) streams for ROUNDS (2) of DURATION (10s), and READERS (10000) idle readers
	$(GO) test -count=1 -v -timeout 30m -run '^TestStreamCosts$$' ./tests/trials -args -streams.streams=$(or $(STREAMS),500) \
		-streams.rounds=$(or $(ROUNDS),2) -streams.duration=$(or $(DURATION),10s) -streams.readers=$(or $(READERS),10000)

console-large: ## say how long the web console takes with 100,000 agents and 20,000 versions (needs Node.js and Chromium)
	$(GO) build -o bin/ ./cmd/hawser
	cd gateway/console && bash ../../scripts/install-npm-packages.sh && node build.mjs --tests dist && HAWSER_BINARY='$(CURDIR)/bin/hawser' node dist/large.run.js

votes: ## compare the costs of a transfer under Run, and among 1,000 and AGENTS (100000) sleeping accounts
	$(GO) test -count=1 -v -timeout 30m -run '^TestVoteCosts$$' ./tests/trials -args -votes.accounts=$(or $(AGENTS),100000)

payments: ## 16 naive agents make PAYMENTS (3000) mutual payments through errors and kills; ONLY selects languages, and NODES and CLIENTS name a release
	bash tests/trials/payments.sh '$(PYTHON_DIR)' $(if $(PAYMENTS),--payments $(PAYMENTS)) $(if $(SEED),--seed $(SEED)) $(ONLY)
