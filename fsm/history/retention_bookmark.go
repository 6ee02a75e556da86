// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"maps"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

const (
	// minBookmarked is the min span of version numbers for which an agent gets a bookmark.
	minBookmarked = 64
	// maxBookmarks limits the bookmarks, which take about 350 bytes each.
	maxBookmarks = 200_000
	// bookmarkTTL is the cluster time after which an unused bookmark is dropped.
	bookmarkTTL = 24 * time.Hour
)

// Bookmarks records how far scans have read each long history, so that the next scan reads only
// the versions whose status can have changed. It is a cache in one node's memory. The zero value is
// ready to use.
//
// One scan for prunable versions and one scan for expired agents may use it at the same time.
type Bookmarks struct {
	// mu guards the following fields, and the field used of each bookmark.
	mu    sync.Mutex
	marks map[hawser.AgentID]*bookmark
	// swept is the cluster time at which unused bookmarks were last dropped.
	swept time.Time
}

// bookmark holds the results of the latest scans of one agent.
type bookmark struct {
	used     time.Time
	progress progress
	// held is the number of the version that may prevent the agent's expiry.
	held uint64
}

// get returns an agent's bookmark, which it creates if necessary. It returns nil at the limit.
func (b *Bookmarks) get(id hawser.AgentID, now time.Time) *bookmark {
	b.mu.Lock()
	defer b.mu.Unlock()
	if now.Sub(b.swept) > bookmarkTTL {
		maps.DeleteFunc(b.marks, func(_ hawser.AgentID, m *bookmark) bool { return m.used.Before(b.swept) })
		b.swept = now
	}
	if b.marks == nil {
		b.marks = map[hawser.AgentID]*bookmark{}
	}
	mark := b.marks[id]
	if mark == nil {
		if len(b.marks) >= maxBookmarks {
			return nil
		}
		mark = &bookmark{}
		b.marks[id] = mark
	}
	mark.used = now
	return mark
}

// bookmark returns an agent's bookmark, or nil if the scan must work without one.
func (s *retentionScan) bookmark(id hawser.AgentID, a *table.AgentRecord) *bookmark {
	if s.marks == nil || a.Head < a.Oldest+minBookmarked {
		return nil
	}
	return s.marks.get(id, s.now)
}

// Scanner finds the work of retention in a view, and resumes earlier scans at their bookmarks.
type Scanner struct {
	v     *View
	marks *Bookmarks
}

// Scanner returns a Scanner that uses and updates marks, which may be nil. The view must not be
// older than the views of earlier scans with the same marks.
func (v *View) Scanner(marks *Bookmarks) Scanner { return Scanner{v: v, marks: marks} }

func (sc Scanner) at(now time.Time) retentionScan {
	return retentionScan{v: sc.v, now: now, marks: sc.marks}
}
