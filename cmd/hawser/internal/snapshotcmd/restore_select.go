// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"slices"
	"sort"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/app/thread"
	"github.com/hawserdb/hawser/internal/layout"
	"github.com/hawserdb/hawser/internal/versiontime"
	"github.com/hawserdb/hawser/snapshot"
)

// versionSelector selects a version of an agent: by number, as of a time, or the newest if both fields are
// zero.
type versionSelector struct {
	number uint64
	at     time.Time
}

// numberIn returns the number of the selected version in h, or 0 for the newest.
func (w versionSelector) numberIn(h *snapshot.History) (uint64, error) {
	if w.at.IsZero() {
		return w.number, nil
	}
	var numbers []uint64
	history := versiontime.History{Agent: h.Agent().ID, Created: time.Unix(0, h.Agent().Created)}
	for v, err := range h.Versions() {
		if err != nil {
			return 0, err
		}
		numbers, history.Newest = append(numbers, v.Number), v.Version
	}
	history.UpTo = func(number uint64) (hawser.Version, error) {
		count := sort.Search(len(numbers), func(i int) bool { return numbers[i] > number })
		if count == 0 {
			return hawser.Version{}, nil
		}
		v, err := h.Version(numbers[count-1])
		if err != nil {
			return hawser.Version{}, err
		}
		return v.Version, nil
	}
	v, err := history.Find(versiontime.Moment{Time: w.at})
	return v.Number, err
}

// canSkip reports whether a restore of several entries can omit e. A LangGraph thread and its
// subgraphs must be restored to the same time.
func canSkip(a *snapshot.Archive, entries []snapshot.Entry, e snapshot.Entry) bool {
	h, err := a.History(e)
	if err != nil {
		return false
	}
	v, err := h.Version(e.Live)
	if err != nil {
		return false
	}
	return v.ContentType != thread.ContentType || !slices.ContainsFunc(entries, func(other snapshot.Entry) bool {
		return layout.IsSubgraph(other.ID.Name, e.ID.Name) || layout.IsSubgraph(e.ID.Name, other.ID.Name)
	})
}
