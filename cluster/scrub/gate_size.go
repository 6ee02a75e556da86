// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package scrub

import (
	"errors"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/codec/delta"
	"github.com/hawserdb/hawser/internal/codec/record"
)

// GateView is the part of an *fsm.View that a [Gate] reads.
type GateView interface {
	Agent(id hawser.AgentID) (hawser.Agent, error)
	Versions(id hawser.AgentID, before uint64, limit int) ([]hawser.Version, error)
	Path(id hawser.AgentID, number uint64) (hawser.Version, history.Path, error)
	ContentAt(segment uint64, position uint32) (c record.Content, stamp uint64, err error)
	Load(c record.Content) (record.Content, error)
	Verify(id hawser.AgentID, from, to uint64, yield func(history.Verdict) bool) (next uint64, err error)
}

// numbers returns the first live version numbers in from..to, where a to of 0 means the head. It
// also returns the number to continue from, or 0 at the end. It skips long ranges of removed
// versions in exponentially growing steps.
func numbers(v GateView, id hawser.AgentID, from, to uint64) (live []uint64, next uint64, err error) {
	if from == to && to != 0 { // common case: listing would cost more than the verification
		if _, _, err := v.Path(id, to); err == nil {
			return []uint64{to}, 0, nil
		}
	}
	a, err := v.Agent(id)
	if err != nil {
		return nil, 0, err
	}
	last := a.Head
	if to != 0 {
		last = min(last, to)
	}
	from = max(from, 1)
	for step := uint64(window); from <= last; {
		upper := min(last, from+step-1)
		versions, err := v.Versions(id, upper+1, window)
		if err != nil {
			return nil, 0, err
		}
		versions = slices.DeleteFunc(versions, func(version hawser.Version) bool { return version.Number < from })
		switch {
		case len(versions) == 0:
			from, step = upper+1, 2*step
			continue
		case step > window: // these are the range's last versions; narrow it to find the first
			step /= 2
			continue
		}
		for _, version := range slices.Backward(versions) {
			if version.State == hawser.VersionLive {
				live = append(live, version.Number)
			}
		}
		if from = upper + 1; len(live) > 0 {
			break
		}
	}
	if from <= last {
		next = from
	}
	return live, next, nil
}

// anyLarge reports whether any of the versions, or any of their intermediate states, is large. If
// no version records the size of a state, anyLarge reads it from the content.
func anyLarge(v GateView, id hawser.AgentID, numbers []uint64) (bool, error) {
	known, unknown := map[table.Place]bool{}, []table.Place{}
	for _, number := range numbers {
		version, path, err := v.Path(id, number)
		if err != nil {
			return false, err
		}
		if version.Size > Large {
			return true, nil
		}
		unknown = append(unknown, path.Places...)
		known[path.Places[len(path.Places)-1]] = true
	}
	for _, at := range unknown {
		if known[at] {
			continue
		}
		known[at] = true
		size, err := sizeAt(v, at)
		// A missing or corrupt content produces no state.
		if err != nil && !errors.Is(err, hawser.ErrCorrupt) {
			return false, err
		}
		if size > Large {
			return true, nil
		}
	}
	return false, nil
}

// splitBatches splits numbers into batches of at most turn contents. Consecutive versions that share a
// content, such as rollbacks, count only once.
func splitBatches(v GateView, id hawser.AgentID, numbers []uint64) (all [][]uint64, err error) {
	var last table.Place
	begin, contents := 0, 0
	for i, number := range numbers {
		_, path, err := v.Path(id, number)
		if err != nil {
			return nil, err
		}
		at := path.Places[len(path.Places)-1]
		if at == last {
			continue
		}
		if contents == batchContents {
			all = append(all, numbers[begin:i])
			begin, contents = i, 0
		}
		contents++
		last = at
	}
	return append(all, numbers[begin:]), nil
}

// sizeAt returns the size of the state that a content produces.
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
