// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"github.com/hawserdb/hawser/fsm/table"
)

// FieldLevel returns the lowest feature level that supports the agent's name and all fields that
// are set in the save.
func (s *Save) FieldLevel() uint32 {
	hasLostTags := s.Tags != nil && len(s.Tags.Lost) > 0
	if s.Keep != nil || len(s.Commits) > 0 || s.RestoresTags || hasLostTags || s.TagsRecipients() {
		return table.Level11
	}
	if len(s.IfMissing) > 0 {
		return table.Level8
	}
	if s.Restored != nil || s.Shrinks {
		return table.Level7
	}
	if s.Tags != nil {
		return table.Level5
	}
	if s.creates() || s.Appends || s.ReplacesClaimCall() {
		return table.Level4
	}
	return table.JoinerLevel(s.Agent)
}

// FieldLevel returns the feature level that the new agent's name and the field LimitScope need.
func (q *Fork) FieldLevel() uint32 {
	if q.LimitScope != "" {
		return table.Level5
	}
	return table.JoinerLevel(q.Agent)
}

// FieldLevel returns the highest feature level that any of the saves needs.
func (s *SaveAll) FieldLevel() (level uint32) {
	for _, save := range s.Saves {
		level = max(level, save.FieldLevel())
	}
	return level
}
