// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// MaxMissing limits [Save].IfMissing. It is frozen at [table.Level8].
const MaxMissing = 64

// conditionFields codes Expect, IfMissing, Keep and Commits. With only Expect, the bytes are those of an optional number.
// Its byte of flags also holds RestoresTags, and the result of [Save.TagsRecipients], which it returns.
func (s *Save) conditionFields(f *table.Fields) (tagsRecipients bool) {
	hasExpect, hasMissing := s.Expect != nil, len(s.IfMissing) > 0
	hasKeep, hasCommits := s.Keep != nil, len(s.Commits) > 0
	tagsRecipients = s.TagsRecipients()
	table.Flags(f, &hasExpect, &hasMissing, &hasKeep, &hasCommits, &s.RestoresTags, &tagsRecipients)
	if hasExpect {
		if f.Decoding() {
			s.Expect = new(uint64)
		}
		f.Uint(s.Expect)
	}
	if hasMissing {
		for i := range table.Items(f, 1, &s.IfMissing) {
			f.String(&s.IfMissing[i])
		}
		f.Check(len(s.IfMissing) > 0)
	}
	if hasKeep {
		if f.Decoding() {
			s.Keep = new(KeepCommits)
		}
		s.Keep.Fields(f)
	}
	if hasCommits {
		for i := range table.Items(f, 1, &s.Commits) {
			f.Bytes(&s.Commits[i])
		}
		f.Check(len(s.Commits) > 0)
	}
	return tagsRecipients
}

func (s *Save) hasValidMissing() bool {
	return len(s.IfMissing) <= MaxMissing && !slices.ContainsFunc(s.IfMissing, func(name string) bool { return !table.ValidPart(name) })
}

// checkMissing returns a conflict if an agent in IfMissing has a version. It stores nothing for those agents.
func (s *Save) checkMissing(c Histories) (res table.Result, done bool, err error) {
	for _, name := range s.IfMissing {
		other, err := c.Agent(hawser.AgentID{Namespace: s.Agent.Namespace, Name: name})
		if err != nil {
			return res, true, err
		}
		if other.Live != 0 {
			res, err = c.Conflict(other, new(uint64))
			return res, true, err
		}
	}
	return res, false, nil
}
