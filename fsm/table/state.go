// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package table

import "cmp"

// State is the stored state of the cluster as a whole.
type State struct {
	Level      uint32
	Cluster    [16]byte
	Generation uint64
	Revision   uint64
	Time       int64
	Agents     uint64
	LeaderTerm uint64
	LeaderNode string
	// Segments counts the segments ever created. Segment numbers start at 1.
	Segments uint64
	// Retention is the revision at which a retention policy last changed or a version was last
	// marked bad.
	Retention uint64
	// Staged is the total size in bytes of uploaded parts that no save has used yet.
	Staged uint64
	// Trimmed is the newest revision whose events were trimmed. Events is the number of stored
	// events.
	Trimmed, Events uint64
	// Leases counts the open leases, and Grants counts all lock grants ever made.
	Leases, Grants uint64
	// Importing is set while an archive is being restored.
	Importing bool
	// Continues is the ID of the cluster that this one replaced, or zero. It is stored from
	// [Level2] on.
	Continues [16]byte
	// Limits counts the changes to the limits of identities and namespaces. Counts is the number of
	// times that storage usage was recounted, or 0 while no namespace has a storage quota. Both are
	// stored from [Level2] on.
	Limits, Counts uint64
	// Served counts the agent name prefixes that are registered as queues with queue.Serve. It is
	// stored from [Level4] on.
	Served uint64
	// Restored is the cluster time at which the cluster began to serve after its latest full restore
	// or recovery, or 0 if there was none. It is stored from [Level5] on.
	Restored int64
	// Continued is the cluster time at which a restored cluster began to continue another cluster,
	// or 0. It is stored from [Level5] on.
	Continued int64
	// RetentionPaused is set from the time Restored until retention is resumed. It is stored from
	// [Level5] on.
	RetentionPaused bool
	// Origin is the ID of the cluster whose idempotency keys this cluster has inherited, or zero. It is
	// stored from [Level11] on.
	Origin [16]byte
}

// KeyOrigin returns the cluster ID from which the idempotency keys of effects are derived.
func (s *State) KeyOrigin() [16]byte { return cmp.Or(s.Origin, s.Cluster) }

// Fields implements [Record]. The format and level come first in every format, so that an old
// binary can explain why it rejects the state.
func (s *State) Fields(f *Fields) {
	f.Format()
	f.Uint32(&s.Level)
	f.Raw(s.Cluster[:])
	f.Uint(&s.Generation, &s.Revision)
	f.Int(&s.Time)
	f.Uint(&s.Agents, &s.LeaderTerm, &s.Segments, &s.Retention, &s.Staged, &s.Trimmed, &s.Events, &s.Leases, &s.Grants)
	f.Bool(&s.Importing)
	f.String(&s.LeaderNode)
	if s.Level >= Level2 {
		f.Raw(s.Continues[:])
		s.optionalFields(f)
	}
	f.Check(s.Level > 0)
}

// optionalFields codes the fields after Continues. Fields that are zero are omitted from the end, so
// a state that does not use them has the same bytes as in earlier releases.
func (s *State) optionalFields(f *Fields) {
	hasLevel11 := func() bool { return s.Origin != [16]byte{} }
	hasLevel5 := func() bool { return s.Restored != 0 || s.Continued != 0 || hasLevel11() }
	hasLevel4 := func() bool { return s.Served != 0 || hasLevel5() }
	if !f.More(s.Limits != 0 || hasLevel4()) {
		return
	}
	f.Uint(&s.Limits, &s.Counts)
	if f.More(hasLevel4()) {
		f.Uint(&s.Served)
		if f.More(hasLevel5()) {
			f.Int(&s.Restored, &s.Continued)
			f.Bool(&s.RetentionPaused)
			if f.More(hasLevel11()) {
				f.Raw(s.Origin[:])
				f.Check(hasLevel11())
			}
			f.Check(hasLevel5())
		}
		f.Check(hasLevel4())
	}
	f.Check(s.Limits != 0 || hasLevel4())
}

// Feature levels. A machine starts at level 1, and the leader raises the level once every member's
// binary supports the next one. The level never decreases.
const (
	// Level1 is the level of release 0.0.1.
	Level1 uint32 = 1
	// Level2 is the level of release 0.1.0.
	Level2 uint32 = 2
	// Level3 is the level of release 0.2.0.
	Level3 uint32 = 3
	// Level4 is the level of release 0.3.0.
	Level4 uint32 = 4
	// Level5 is the level of release 0.4.0.
	Level5 uint32 = 5
	// Level6 is the level of release 0.5.0.
	Level6 uint32 = 6
	// Level7 is the level of release 0.6.0.
	Level7 uint32 = 7
	// Level8 is the level of release 0.7.0.
	Level8 uint32 = 8
	// Level9 is the level of release 0.8.0.
	Level9 uint32 = 9
	// Level10 is the level of release 0.9.0.
	Level10 uint32 = 10
	// Level11 is the level of everything added since 0.9.0.
	Level11 uint32 = 11
)
