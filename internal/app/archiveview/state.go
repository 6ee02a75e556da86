// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package archiveview

import (
	"context"
	"fmt"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/snapshot"
)

// A [States] keeps up to maxOpenHistories histories open. It closes the older ones while their last states
// together exceed maxOpenBytes.
const (
	maxOpenHistories = 16
	maxOpenBytes     = 32 << 20
)

// States reads the states in an archive. It keeps the most recently used histories open, because opening
// a history reads all of it. It is not safe for concurrent use.
type States struct {
	view View
	// open begins with the most recently used history.
	open []*openHistory
}

type openHistory struct {
	versions *versionIndex
	contents *snapshot.History
	// stateBytes is the size of the state that contents has cached.
	stateBytes int
}

// States returns a reader of the archive's states.
func (v View) States() *States { return &States{view: v} }

// Read returns a version and its verified state, which the caller must not modify. The number 0 means the
// head.
func (s *States) Read(ctx context.Context, ref hawser.VersionRef) (hawser.Version, []byte, error) {
	h, err := s.take(ctx, ref.Agent)
	if err != nil {
		return hawser.Version{}, nil, err
	}
	defer s.keep(h)
	item, err := h.versions.find(ctx, ref.Number)
	if err != nil {
		return hawser.Version{}, nil, err
	}
	state, err := h.contents.Materialise(&item)
	if err != nil {
		return hawser.Version{}, nil, fmt.Errorf("version %q: %w", ref.String(), err)
	}
	h.stateBytes = len(state)
	return item.Version, state, nil
}

// take removes an agent's history from the open ones, or opens it.
func (s *States) take(ctx context.Context, id hawser.AgentID) (*openHistory, error) {
	for i, h := range s.open {
		if h.versions.entry.ID == id {
			s.open = slices.Delete(s.open, i, i+1)
			return h, nil
		}
	}
	versions, err := s.view.indexVersions(ctx, id)
	if err != nil {
		return nil, err
	}
	contents, err := s.view.archive.History(versions.entry)
	if contents == nil { // otherwise Materialise reports any damage that affects a state
		return nil, err
	}
	return &openHistory{versions: versions, contents: contents}, nil
}

// keep makes h the most recently used history, and enforces the limits.
func (s *States) keep(h *openHistory) {
	kept := []*openHistory{h}
	size := h.stateBytes
	for _, older := range s.open {
		size += older.stateBytes
		if len(kept) == maxOpenHistories || size > maxOpenBytes {
			break
		}
		kept = append(kept, older)
	}
	s.open = kept
}
