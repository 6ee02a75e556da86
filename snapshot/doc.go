// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package snapshot reads and writes archives: files that hold the complete histories of agents and
// can be read without a cluster. FORMAT.md describes the file format.
//
// An archive is a sequence of items ([Item]), which a cluster exports and imports. A [Writer] packs
// the items into checksummed frames. It ends the file with a table of the agents, a summary and a
// SHA-256 of the file. Work items, such as messages, follow the agents; see [Header]. An [Archive]
// provides random access to such a file. A table lookup costs a few reads regardless of the file's
// size. An agent's items are read and decompressed on demand.
//
// The reader treats the file as untrusted. It checks every length before allocating memory, and
// rejects tables that overlap or leave a gap. It follows references no further than the maximum
// length of a delta chain, and returns a version only if the bytes match their SHA-256. Errors
// include the file offset and match hawser.ErrCorrupt. [Archive.Verify] checks the entire archive.
//
// A writer keeps the compressed table in memory (about 30 bytes per agent). A reader keeps one
// index entry per table block (about 1,000 agents). While it reads an agent, it also keeps 8 bytes
// for each of the agent's contents, one frame of 1 MiB, and two states.
//
// No goroutine outlives a call into this package. An Archive is safe for concurrent use; a Writer
// is not.
package snapshot
