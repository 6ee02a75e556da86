// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package thread applies operations to a conversation that is stored in several agents. The HTTP
// gateway and the command line both use it. Package layout defines the agents of a thread by their
// names, and [Members] lists them. Each operation takes the operation on the named agent as an
// argument, and only calls that operation for an agent that names no thread.
//
// An operation consists of several commands, and can be repeated after an interruption:
//
//   - A rollback, a fork and a delete of checkpoints change the subgraphs first. The subgraph versions
//     that belong to a version of the thread are thus never newer than that version.
//   - A delete of a [layout.Thread] first moves the root to the trash, so that the thread's program
//     creates no further agents. A purge ends with the root and then the named agent, because
//     their tags and metadata link the thread to a person.
//   - An undelete restores the root after the parts, except for subgraphs without the server. It then
//     lists the conversation again, and reports the agents that are missing.
package thread
