// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package scrub

import (
	"errors"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/codec/delta"
	"github.com/hawserdb/hawser/internal/codec/record"
)

// stateSizes finds the sizes of the states through which the versions of one agent are rebuilt. It reads
// each keyframe or delta at most once.
type stateSizes struct {
	view  GateView
	agent hawser.AgentID
	known map[table.Place]int64
}

func newStateSizes(v GateView, id hawser.AgentID) *stateSizes {
	return &stateSizes{view: v, agent: id, known: map[table.Place]int64{}}
}

// largest returns the size of the largest of the versions and their intermediate states. If no version
// records the size of such a state, largest reads it from the stored keyframe or delta.
func (s *stateSizes) largest(numbers ...uint64) (largest int64, err error) {
	var places []table.Place
	for _, number := range numbers {
		version, path, err := s.view.Path(s.agent, number)
		if err != nil {
			return 0, err
		}
		places = append(places, path.Places...)
		s.known[path.Places[len(path.Places)-1]] = version.Size
	}
	for _, at := range places {
		size, isKnown := s.known[at]
		if !isKnown {
			size, err = sizeAt(s.view, at)
			// Ignore a missing or corrupt keyframe or delta, because no state can be rebuilt from it.
			if err != nil && !errors.Is(err, hawser.ErrCorrupt) {
				return 0, err
			}
			s.known[at] = size
		}
		largest = max(largest, size)
	}
	return largest, nil
}

// sizeAt returns the size of the state that results from the keyframe or delta stored at the given
// segment and position.
func sizeAt(v GateView, at table.Place) (int64, error) {
	content, _, err := v.ContentAt(at.Segment, at.Position)
	if err != nil || content.Kind == record.Keyframe {
		return int64(content.Size), err
	}
	if content, err = v.Load(content); err != nil {
		return 0, err
	}
	info, err := delta.Inspect(content.Data)
	return info.Size, err
}
