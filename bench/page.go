// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import "strings"

// page is the result for the manual: %s is the table, %t what was reached of the targets.
const page = `# Beside etcd, NATS and PostgreSQL

%s

![Calls a second of each system](peers.svg)

## Targets

%t
Missed ones are bold. [Performance](../../docs/performance.md#what-a-save-costs) has the cost of a save by layer. In histories, more than half of the time is the client's.

## How it is measured

- One machine carries the nodes and the load, and only one system runs at a time. Each turn begins with empty nodes, which do one work after the other, so that each also pays for what the last has left to merge or flush. If ` + "`ROUNDS`" + ` is more than 1, the table has the median turn.
- A save returns when it is on the disks of a majority, for PostgreSQL on those of the primary and its one synchronous standby. For NATS that takes ` + "`sync_interval: always`" + `: by default it syncs every two minutes. Other settings are the defaults, but for limits of sizes.
- Hawser, etcd and PostgreSQL keep old states. The bucket of NATS keeps the newest.
- PostgreSQL has the tables of LangGraph's checkpointer, and 90 connections. With the others, 64 clients share one. Hawser's client finds the leader; those of etcd and NATS talk to any node, which passes on what only the leader can do.
- Clients begin a call when their last one has returned. Where 1,000 begin each second, the time of a call counts from when it was due, so it includes the wait behind slow calls.
- The histories have the shape of real agents' states, and are the same for all. Hawser's client sends and stores what has changed, with others a save has the whole state. The first save of each agent, which Hawser sends whole too, does not count. That leaves 351 saves of 9 agents and 704 of 64.
- A restore sees every save that has returned. With Hawser and etcd the leader asks the others first; NATS' leader and PostgreSQL's primary answer alone.
- Processor time and written bytes are those of all processes, from ` + "`/proc`" + `. Do not compare systems by written bytes: where a file is rewritten in place, as PostgreSQL's log is, Linux can count 1 MiB for 8 KiB that reach the disk.
- Fsyncs are counted by ` + "`strace`" + ` in a turn of its own. It slows the nodes, so more saves share an fsync.
- Without the packages ` + "`postgresql`" + ` and ` + "`strace`" + `, the run leaves out what needs them, and says so.
`

func (r *report) page() string {
	return strings.NewReplacer("%s", strings.TrimSpace(r.table()), "%t", r.targets()).Replace(page)
}
