// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package increment reads, writes and replays increments: backup files that contain only the changes
// since another backup. snapshot/FORMAT.md describes the file.
//
// The package treats an archive as a map from keys to archive items. An increment is a list of
// records, each of which sets or deletes one key. A record holds the value at the end of the
// increment, so an increment applies to any state between its start and its end. It therefore does
// not matter if two increments overlap, or if a full archive was started during an increment.
//
// Each record lists the agents that need it. [Without] removes purged agents by these lists, without
// reading other files. This works because an agent never relies on an earlier record of another
// agent: the increment in which a fork appears contains all data that the fork needs.
//
// A [Replay] collects the records of increments in a temporary store, and merges them with the full
// archive. It writes the result as a patch that refers to the full archive, and that opens as an
// ordinary archive. The archive's writer and the cluster's import validate that result.
//
// The merge keeps in memory an index of the current agent, the result's table of agents, and about 100
// bytes for each effect journal, session, transaction and cut.
package increment
