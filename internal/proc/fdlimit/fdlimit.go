// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package fdlimit divides the process's limit on open files among a node's components. A node halts
// if it cannot open a log file, so all other users of descriptors, including connections, must
// leave enough free.
package fdlimit

// The engine's table files and the HTTP connections each get a fraction of the open file limit.
// That fraction is the limit divided by tableShare or httpShare, but at most maxTables or maxHTTP.
const (
	maxTables, tableShare = 1000, 4
	maxHTTP, httpShare    = 2048, 16
	// reserved is the number of descriptors kept for the rest of the node. It exceeds their peak
	// use: up to 150 log files, 128 gossip streams, 128 peer connections and handshakes, and a few
	// dozen other descriptors.
	reserved = 448
	// minClients is the number of client connections allowed even under a very low limit.
	minClients = 64
)

// Tables returns the number of table files that the engine may keep open.
func Tables(limit int) int { return min(maxTables, limit/tableShare) }

// HTTP returns how many connections the HTTP API, probes and scrapers may have.
func HTTP(limit int) int { return min(maxHTTP, limit/httpShare) }

// MaxHTTP returns the highest limit on HTTP connections that leaves enough descriptors for the rest
// of the node.
func MaxHTTP(limit int) int { return max(limit-Tables(limit)-reserved-4*minClients, HTTP(limit)) }

// Clients returns how many connections are left for the clients of a node.
func Clients(limit int) int {
	return max(limit-Tables(limit)-HTTP(limit)-reserved, minClients)
}
