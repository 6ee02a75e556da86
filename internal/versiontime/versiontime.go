// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package versiontime finds the version that an agent had at a given time, in a cluster or in an
// archive.
package versiontime

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/hawserdb/hawser"
)

// ErrTooEarly is wrapped by the error for a time before the agent was created.
var ErrTooEarly = errors.New("the agent had no version yet")

// Moment is a point in a cluster's history.
type Moment struct {
	Time time.Time
	// Revision orders the changes with the same Time. If it is 0, the moment follows all of them.
	Revision hawser.Revision
}

// Precedes reports whether v was saved after m.
func (m Moment) Precedes(v hawser.Version) bool {
	return v.CreatedAt.After(m.Time) || v.CreatedAt.Equal(m.Time) && v.Revision > cmp.Or(m.Revision, v.Revision)
}

// History gives access to the remaining versions of an agent.
type History struct {
	Agent hawser.AgentID
	// Created is the time of the agent's first version, which may have been removed.
	Created time.Time
	// Newest is the agent's newest version.
	Newest hawser.Version
	// UpTo returns the newest version with at most the given number, or the zero version.
	UpTo func(number uint64) (hawser.Version, error)
}

// Find returns the last version that was saved at or before the moment. The error matches
// [ErrTooEarly] and hawser.ErrNotFound if the agent was created later. It matches
// hawser.ErrVersionGone if a removed version may be the answer.
func (h History) Find(at Moment) (hawser.Version, error) {
	if !at.Precedes(h.Newest) {
		return h.Newest, nil
	}
	before, after, err := h.neighbours(at)
	if err != nil {
		return hawser.Version{}, err
	}
	if before.Number != 0 && (isAdjacent(before, after) || before.CreatedAt.Equal(at.Time)) {
		return before, nil
	}
	isFirst := after.Number == 1 || after.Parent == 0 && after.CreatedAt.Equal(h.Created)
	if before.Number == 0 && (isFirst || h.Created.After(at.Time)) {
		return hawser.Version{}, &hawser.Error{
			Code: hawser.CodeNotFound, Op: "agent", Key: h.Agent.String(),
			Err: fmt.Errorf("%w at %s; the oldest retained version is %s", ErrTooEarly, format(at.Time), describe(after)),
		}
	}
	nearest := "the oldest retained version is " + describe(after)
	if before.Number != 0 {
		nearest = fmt.Sprintf("the nearest versions are %s, and %s", describe(before), describe(after))
	}
	return hawser.Version{}, hawser.Errorf(hawser.CodeVersionGone, "agent", h.Agent.String(),
		"the versions around %s were removed, so choose a version by its number; %s", format(at.Time), nearest)
}

// neighbours returns the remaining versions on both sides of a moment that precedes the newest
// version. before is zero if there is no such version.
func (h History) neighbours(at Moment) (before, after hawser.Version, err error) {
	after = h.Newest
	for low := uint64(1); low < after.Number; {
		middle := low + (after.Number-low)/2
		v, err := h.UpTo(middle)
		if err != nil {
			return before, after, err
		}
		if v.Number != 0 && at.Precedes(v) {
			after = v
		} else {
			before, low = v, middle+1
		}
	}
	return before, after, nil
}

// isAdjacent reports whether no version was saved between two versions. After an undelete, a delete
// can lie between them. It has used one number, and the version after it has no parent.
func isAdjacent(before, after hawser.Version) bool {
	return after.Parent == before.Number || after.Parent == 0 && after.Number == before.Number+2
}

func describe(v hawser.Version) string {
	return fmt.Sprintf("%d, saved at %s", v.Number, format(v.CreatedAt))
}

func format(t time.Time) string { return t.UTC().Format(time.RFC3339Nano) }
