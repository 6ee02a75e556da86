// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package archiveview

import (
	"cmp"
	"context"
	"iter"
	"strings"

	"github.com/hawserdb/hawser/snapshot"
)

// Size holds the totals of the agents below a prefix.
type Size struct {
	Namespace string `json:"namespace"`
	// Prefix is empty for a namespace, ends with a slash for a group of agents, and is otherwise the name
	// of one agent.
	Prefix       string `json:"prefix"`
	Agents       uint64 `json:"agents"`
	Deleted      uint64 `json:"deleted"`
	Versions     uint64 `json:"versions"`
	ContentBytes int64  `json:"content_bytes"`
	StoredBytes  int64  `json:"stored_bytes"`
}

// Sizes groups agents by the first depth segments of their names, in ascending order. It selects the agents
// as snapshot.Archive.Agents does, and reads only the table of agents.
func (v View) Sizes(ctx context.Context, namespace, prefix string, depth int) iter.Seq2[Size, error] {
	return sequence(func(emit func(Size, error) error) error {
		if err := v.checkOverlap(namespace, prefix); err != nil {
			return err
		}
		var sum Size
		flush := func() error {
			if sum == (Size{}) {
				return nil
			}
			return emit(sum, nil)
		}
		for e, err := range v.archive.Agents(namespace, prefix) {
			if err := cmp.Or(err, context.Cause(ctx)); err != nil {
				return err
			}
			segments := strings.SplitAfter(e.ID.Name, "/")
			group := strings.Join(segments[:min(depth, len(segments))], "")
			if e.ID.Namespace != sum.Namespace || group != sum.Prefix {
				if err := flush(); err != nil {
					return err
				}
				sum = Size{Namespace: e.ID.Namespace, Prefix: group}
			}
			sum.add(e)
		}
		return flush()
	})
}

func (s *Size) add(e snapshot.Entry) {
	if e.Live == 0 {
		s.Deleted++
	} else {
		s.Agents++
	}
	s.Versions += e.Versions
	s.ContentBytes += e.ContentBytes
	s.StoredBytes += e.StoredBytes()
}
