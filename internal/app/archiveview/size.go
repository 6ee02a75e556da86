// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package archiveview

import (
	"cmp"
	"context"
	"iter"
	"strings"

	"github.com/hawserdb/hawser"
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
	// StoredBytes is the size of the histories in the file. TotalBytes adds the fields between the two.
	StoredBytes int64 `json:"stored_bytes"`
	WorkSize
	IndexBytes int64 `json:"index_bytes"`
	TotalBytes int64 `json:"total_bytes"`
}

// WorkSize holds the bytes of some agents' work items. A transaction or a cut is divided among its agents,
// and a sender's session counts for its last recipient.
type WorkSize struct {
	MessageBytes     int64 `json:"message_bytes"`
	EffectBytes      int64 `json:"effect_bytes"`
	TransactionBytes int64 `json:"transaction_bytes"`
	CutBytes         int64 `json:"cut_bytes"`
	SessionBytes     int64 `json:"session_bytes"`
}

// Sizes groups agents by the first depth segments of their names, in ascending order. It selects the agents
// as snapshot.Archive.Agents does, and includes those with work but no history. It reads no states.
func (v View) Sizes(ctx context.Context, namespace, prefix string, depth int) iter.Seq2[Size, error] {
	return sequence(func(emit func(Size, error) error) error {
		if err := v.checkOverlap(namespace, prefix); err != nil {
			return err
		}
		s := Selection{namespace, prefix}
		nextHistory, stop := iter.Pull2(v.historySizes(ctx, s, depth))
		defer stop()
		history, historyErr, hasHistory := nextHistory()
		for work, err := range v.workSizes(ctx, s, depth) {
			if err != nil {
				return err
			}
			size := Size{Namespace: work.Namespace, Prefix: work.Prefix}
			for ; hasHistory && compareGroups(history.group(), work.Selection) <= 0; history, historyErr, hasHistory = nextHistory() {
				if history.group() == work.Selection {
					size = history
				} else if err := emit(history, historyErr); err != nil { // an error has the lowest group
					return err
				}
			}
			if err := emit(size.withWork(work), nil); err != nil {
				return err
			}
		}
		for ; hasHistory; history, historyErr, hasHistory = nextHistory() {
			if err := emit(history, historyErr); err != nil {
				return err
			}
		}
		return nil
	})
}

// Largest sorts the result of [View.Sizes] by total size, descending. Unless limit is 0, the caller must
// read at most limit+1 groups.
func Largest(ctx context.Context, sizes iter.Seq2[Size, error], limit int) iter.Seq2[Size, error] {
	s := sorter[Size]{window: sortWindow, compare: func(a, b Size) int {
		if a.TotalBytes != b.TotalBytes {
			return cmp.Compare(b.TotalBytes, a.TotalBytes)
		}
		return compareGroups(a.group(), b.group())
	}}
	if limit > 0 && limit < sortWindow/2 {
		s.needed = limit + 1
		s.window = 2 * s.needed
	}
	return s.sorted(ctx, sizes)
}

// groupOf returns the first depth segments of an agent's name.
func groupOf(id hawser.AgentID, depth int) Selection {
	rest := id.Name
	for i := 0; i < depth && rest != ""; i++ {
		_, rest, _ = strings.Cut(rest, "/")
	}
	return Selection{id.Namespace, strings.TrimSuffix(id.Name, rest)}
}

func compareGroups(a, b Selection) int {
	return cmp.Or(strings.Compare(a.Namespace, b.Namespace), strings.Compare(a.Prefix, b.Prefix))
}

func (s Size) group() Selection { return Selection{s.Namespace, s.Prefix} }

// historySizes is like [View.Sizes] without the work items.
func (v View) historySizes(ctx context.Context, s Selection, depth int) iter.Seq2[Size, error] {
	return sequence(func(emit func(Size, error) error) error {
		summary := v.archive.Summary()
		index := divider{total: v.archive.TableBytes(), parts: max(1, int64(summary.Agents+summary.Deleted))} //nolint:gosec // max handles an overflow
		var sum Size
		flush := func() error {
			if sum == (Size{}) {
				return nil
			}
			return emit(sum, nil)
		}
		for e, err := range v.archive.Agents(s.Namespace, s.Prefix) {
			if err := cmp.Or(err, context.Cause(ctx)); err != nil {
				return err
			}
			if group := groupOf(e.ID, depth); group != sum.group() {
				if err := flush(); err != nil {
					return err
				}
				sum = Size{Namespace: group.Namespace, Prefix: group.Prefix}
			}
			sum = sum.withAgent(e, index.next())
		}
		return flush()
	})
}

func (s Size) withAgent(e snapshot.Entry, indexBytes int64) Size {
	if e.Live == 0 {
		s.Deleted++
	} else {
		s.Agents++
	}
	s.Versions += e.Versions
	s.ContentBytes += e.ContentBytes
	s.StoredBytes += e.StoredBytes()
	s.IndexBytes += indexBytes
	s.TotalBytes += e.StoredBytes() + indexBytes
	return s
}

// groupWork holds the bytes of a group's work items, by kind.
type groupWork struct {
	Selection
	Bytes [kindIndex]int64
}

func (g groupWork) plus(other groupWork) groupWork {
	for k, bytes := range other.Bytes {
		g.Bytes[k] += bytes
	}
	return g
}

func (s Size) withWork(g groupWork) Size {
	s.WorkSize = WorkSize{g.Bytes[kindMessages], g.Bytes[kindEffects], g.Bytes[kindTransactions], g.Bytes[kindCuts], g.Bytes[kindSessions]}
	for _, bytes := range g.Bytes {
		s.TotalBytes += bytes
	}
	return s
}

// workSizes returns the work of each group, in ascending order.
func (v View) workSizes(ctx context.Context, s Selection, depth int) iter.Seq2[groupWork, error] {
	shares := sequence(func(emit func(groupWork, error) error) error {
		return v.eachShare(ctx, func(k kind, owner hawser.AgentID, bytes int64) error {
			if owner.IsZero() || !s.Contains(owner) {
				return nil
			}
			share := groupWork{Selection: groupOf(owner, depth)}
			share.Bytes[k] = bytes
			return emit(share, nil)
		})
	})
	compare := func(a, b groupWork) int { return compareGroups(a.Selection, b.Selection) }
	return sorter[groupWork]{window: sortWindow, compare: compare, merge: groupWork.plus}.sorted(ctx, shares)
}
