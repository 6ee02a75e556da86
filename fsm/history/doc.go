// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package history keeps the versions of agents: saves, forks, rollbacks, deletes, retention, and
// the contents that versions refer to. It also writes histories into archives and restores them.
//
// # Segments
//
// A version refers to a place: a position of a segment. A segment holds contents at consecutive
// positions, each the difference to the one before. The first is a keyframe or, when the segment
// has a parent, the difference to the parent. For each position, the segment's record counts the
// versions that refer to it and the segments that start from it. These versions may belong to any
// agent, because forks and rollbacks only add references. Contents without a reference are removed
// from the tip down, in the batch that took the last reference; an empty segment is removed too,
// and with it its reference to the parent.
//
// From feature level 3 on, a lone keyframe has no record of its segment: the version that stored it
// says where it is and how long. The record is written when a delta follows or something else
// refers to it. Nothing is derived from the content itself, because a damaged content must not
// change what a replica decides.
//
// A content before the oldest place in use cannot be removed by itself, because later contents are
// rebuilt from it. The leader then builds a keyframe for that place, and [Replace] puts it there.
// Places stay the same, so no version's record changes. The stamp of a segment tells whether a
// content was removed or replaced since the segment was read.
//
// Apply packs, unpacks and rebuilds nothing. A content that is too long for one log entry is staged
// by [Part] and taken over by the command that refers to it; its bytes are never moved.
//
// # Archives
//
// [View.Export] yields a moment of the state as the items of an archive. [ImportStart],
// [ImportItems] and [ImportEnd] fill an empty machine with them. An item that is inconsistent with
// earlier items is refused, and ends the import. Until the end all other commands, and reads of
// agents, are refused with hawser.ErrUnavailable.
package history
