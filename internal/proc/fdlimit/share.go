// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fdlimit

// Where the limit is high these are the most that each takes; where it is low
// they get a part of it.
const (
	maxTables, tableShare = 1000, 4
	maxHTTP, httpShare    = 2048, 16
	// others is more than the rest of a node ever has open: up to 150 files of
	// the log, 128 streams of gossip, 128 connections and handshakes of the peer
	// port, and a few dozen others.
	others = 448
	// leastClients get in however low the limit is.
	leastClients = 64
)

// Tables returns how many files of its tables the engine keeps open.
func Tables(limit int) int { return min(maxTables, limit/tableShare) }

// HTTP returns how many connections the HTTP API, probes and scrapers may have.
func HTTP(limit int) int { return min(maxHTTP, limit/httpShare) }

// Clients returns how many connections are left for the clients of a node.
func Clients(limit int) int {
	return max(limit-Tables(limit)-HTTP(limit)-others, leastClients)
}
