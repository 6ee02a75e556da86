// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package history stores the versions of agents and their contents. It implements saves, forks,
// rollbacks, deletes and retention, and exports and imports histories.
//
// # Segments
//
// A version refers to a place: a position in a segment. A segment holds contents at consecutive
// positions, each a delta to the previous one. The first content is a keyframe or, if the segment
// has a parent, a delta to the parent. For each position, the segment's record counts the versions
// that refer to it and the segments that start from it. These versions may belong to any agent,
// because forks and rollbacks only add references. Unreferenced contents are removed from the tip
// down, in the batch that dropped the last reference. An empty segment is removed too, along with
// its reference to the parent.
//
// From feature level 3 on, a segment that holds only a keyframe (a lone keyframe) has no segment
// record: the version that stored the keyframe records its location and length. The segment record
// is written once a delta follows or another reference is added. Nothing is derived from the
// content itself, because a damaged content must not change a replica's decisions.
//
// A content before the oldest place in use cannot simply be removed, because later contents are
// rebuilt from it. The leader instead builds a keyframe for that place, and [Replace] stores it.
// Places stay the same, so no version record changes. A segment's stamp shows whether a content was
// removed or replaced since the segment was read.
//
// Apply never compresses, decompresses or rebuilds a state. A content that is too long for one log
// entry is staged with [Part] and then adopted by the command that refers to it; its bytes are
// never moved.
//
// # Archives
//
// [View.Export] yields a snapshot of the state as archive items. [ImportStart], [ImportItems] and
// [ImportEnd] load them into an empty machine. An item that is inconsistent with earlier items is
// rejected, and fails the import. Until the import ends, other commands and reads of agents are
// rejected with hawser.ErrUnavailable.
//
// From feature level 5 on, the end of an import pauses retention: [Prune], [Expire] and
// [PruneTombstones] are rejected until [ResumeRetention].
package history
