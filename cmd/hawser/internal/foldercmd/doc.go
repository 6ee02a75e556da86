// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package foldercmd runs a node on a folder, for clients with a file: URL. Package internal/app/folder
// describes the protocol of these clients. A folder contains:
//
//	hawser-folder  marks the folder, holds its format, and is locked during an attach
//	node.lock      is locked while the node runs
//	owner          names the process that uses the folder, and has its heartbeat
//	address        the node's addresses, present only while the node accepts clients
//	token          the administrator's token
//	location       where the node has run, so that it notices a move or a copy
//	node.log       the node's log; node.log.1 is the previous part
//	data/          the node's data directory
//
// Invariant: if node.lock is locked while an attach holds its own lock, the address file is missing
// or was written by the holder of node.lock. This holds because an attach removes the address file
// before it starts a node. An address file left by a crash, or copied with the folder, is therefore
// never used.
//
// Some mounts do not share locks. A process therefore also creates the owner file before it changes
// the folder, and a node exits when that file or one of its open files is replaced.
//
// The node's working directory is data/, and the node uses only relative paths. If the folder is
// deleted and created again, the old node thus cannot damage the new folder.
package foldercmd
