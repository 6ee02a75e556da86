// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"encoding/json"
	"errors"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/scrub"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/layout"
)

// maxRecordSize is the size in bytes of the largest recovery record that a node reads for a grant.
const maxRecordSize = 64 << 10

// isQuarantined returns the field "quarantined" of a granted claim. It returns nil if the agent's
// record cannot be read, because the caller's own read then reports the error.
func isQuarantined(view *fsm.View, agent hawser.AgentID) *bool {
	agent.Name = layout.RecordName(agent.Name)
	head, err := view.Version(agent, 0)
	if errors.Is(err, hawser.ErrNotFound) {
		return new(false)
	}
	if err != nil || head.Size > maxRecordSize {
		return nil
	}
	// The state decides, because the oldest clients do not keep the record's label.
	_, state, err := view.MaterialiseWithin(agent, head.Number, scrub.Large)
	if err != nil {
		return nil
	}
	var record struct {
		Quarantined bool `json:"quarantined"`
	}
	if err := json.Unmarshal(state, &record); err != nil {
		return nil
	}
	return &record.Quarantined
}

// isQuarantinedNow is like isQuarantined for this node's newest state. On the leader, that state
// includes every quarantine that preceded an applied grant.
func (s *Service) isQuarantinedNow(agent hawser.AgentID) *bool {
	_, view, err := s.currentView()
	if err != nil {
		return nil
	}
	defer closeView(view)
	return isQuarantined(view, agent)
}
