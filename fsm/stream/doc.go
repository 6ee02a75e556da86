// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package stream stores the output streams of agents, from feature level 4 on.
//
// # Events
//
// A stream is a log of chunks, resets and commits with consecutive numbers. The numbers of a new
// stream start at the machine's time in nanoseconds, and above those of every erased stream. A
// position in a deleted stream is therefore never a position in its successor. No command of this
// package advances the revision.
//
// The end of a stream is not an event. [Read] derives it from the agent's newest version.
//
// # Steps and turns
//
// The stream remembers the attempt that wrote each named step. A chunk of another attempt is
// preceded by a reset.
//
// Chunks without a step belong to the open turn. The machine calls [Refresh] after each command. A
// version with the label hawser.LabelStreamed then commits the turn, and a change of the agent's
// claim resets it. The flag [table.AgentRecord].Streaming marks agents with an open turn, so other
// agents cost no read.
//
// # Expiry
//
// The leader lists the streams with old events ([Due]) and proposes [Expire]. The record of a stream
// outlives its events, so that readers learn of the expiry. [Erase] removes it with the agent.
//
// From [table.Level11] on, an [Append] to a full stream expires the oldest events early. Readers learn of
// an expiry, whereas only the writer would learn of a refused chunk.
//
// Neither archives nor the trash contain streams. [MarkLost] therefore gives a restored or undeleted
// agent a stream whose beginning has expired.
//
// # Keys
//
// All keys begin with [table.PrefixStream]. "stream" is "ns 0 name 0 begun".
//
//	e stream b number   the events of one command, by the number of the last
//	e stream s step     attempt of a named step
//	f                   highest number of an erased stream
//	k                   key that signs URLs
//	r ns 0 name         record of a stream
//	x time ns 0 name    stream with events, by the time of its next expiry
package stream
