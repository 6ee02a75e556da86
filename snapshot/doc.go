// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package snapshot reads and writes archives: files that hold whole histories of agents and can be
// read without a cluster. FORMAT.md describes the bytes.
//
// An archive is a sequence of items ([Item]), which a cluster exports and imports. A [Writer] puts
// the items into checksummed frames. It ends the file with a table of the agents, a summary and a
// SHA-256 over everything. The work of agents, such as messages, comes after the agents: see
// [Header]. An [Archive] gives random access to such a file. A lookup in the table costs a few
// reads, whatever the file's size. An agent's items are read and unpacked on demand.
//
// The reader treats the file as untrusted. It checks every length before allocating memory, and
// refuses tables that overlap or leave a gap. It follows references no further than the length of a
// chain, and returns a version only if the bytes match their SHA-256. Errors name the offset in the
// file and match hawser.ErrCorrupt. [Archive.Verify] checks all there is to check.
//
// Memory: a writer keeps the packed table (some 30 bytes an agent). A reader keeps one index entry
// for each block of the table (about 1,000 agents). While it reads an agent, it also keeps 8 bytes
// for each of the agent's contents, one frame of 1 MiB, and two states.
//
// The package starts no goroutine. An Archive is safe for concurrent use, a
// Writer is not.
package snapshot
