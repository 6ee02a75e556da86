// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import "strings"

// page is the template of results/peers.md. The table of results replaces %s, and the table of
// targets replaces %t.
const page = `# Beside etcd, NATS and PostgreSQL

%s

![Calls a second of each system](peers.svg)

## Targets

%t
Missed targets are bold. [Performance](../../../docs/performance.md#what-a-save-costs) has the cost of a save by layer. In the histories, the client uses more than half of the time.

## How it is measured

- The nodes and the load share one machine, and only one system runs at a time. Each round starts with empty nodes and runs the workloads in order, so a workload also pays for the merges and flushes that the previous workload left. If ` + "`ROUNDS`" + ` is more than 1, the table shows the median round.
- A save returns when it is on the disks of a majority. For PostgreSQL, that is the primary and its one synchronous standby. NATS needs ` + "`sync_interval: always`" + ` for this, because by default it syncs every two minutes. All other settings are the defaults, except size limits.
- Hawser, etcd and PostgreSQL keep old states. The bucket of NATS keeps only the newest state.
- PostgreSQL uses the tables of LangGraph's checkpointer, and 90 connections. With the other systems, every 64 clients share one connection. Hawser's client finds the leader. The clients of etcd and NATS talk to any node, which forwards to the leader when necessary.
- A client begins its next call when its previous call has returned. The exception is the workload in which 1,000 calls begin each second. There, a call's time counts from when the call was due, so it includes the wait behind slow calls.
- The histories have the shape of real agents' states, and are the same for all systems. Hawser sends and stores only the changes, and the other systems get the whole state with each save. The first save of each agent is not measured; Hawser sends that state whole too. The measured saves are 351 for 9 agents, and 704 for 64 agents.
- A restore sees every save that has returned. The leaders of Hawser and etcd first confirm their leadership with the other nodes. The leader of NATS and the primary of PostgreSQL answer alone.
- Processor time and written bytes are the sums over all processes, from ` + "`/proc`" + `. Do not compare systems by written bytes. When a file is rewritten in place, as PostgreSQL's log is, Linux can count 1 MiB although only 8 KiB reach the disk.
- ` + "`strace`" + ` counts the fsyncs in a separate round. ` + "`strace`" + ` slows the nodes, so more saves share an fsync in that round.
- If the package ` + "`postgresql`" + ` or ` + "`strace`" + ` is missing, the run skips the measurements that need it, and says so.
`

func (r *report) page() string {
	return strings.NewReplacer("%s", strings.TrimSpace(r.table()), "%t", r.targets()).Replace(page)
}
