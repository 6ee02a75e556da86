// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package health

import (
	"context"
	"sync"
	"time"
)

const (
	// maxBacklog limits the bytes of the reports that wait to be recorded.
	maxBacklog = 4 << 20
	// reportSize is the approximate memory use of a report without its texts and metrics.
	reportSize = 256
	// maxBacklogWait limits the time for which a listing waits for queued reports.
	maxBacklogWait = time.Second
)

// Queue passes reports to [Manager.Record] in the background. It drops them if too many wait, because
// their instances report again within a second.
func (m *Manager) Queue(reports []Report) { m.backlog.add(reports) }

// AwaitQueued waits until the reports that are queued now have been recorded, for a second at most. An
// instance that lists the health after its renewal therefore finds its own report.
func (m *Manager) AwaitQueued(ctx context.Context) {
	last := m.backlog.last()
	if last == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, maxBacklogWait)
	defer cancel()
	select {
	case <-last.done:
	case <-ctx.Done():
	}
}

// backlog holds the reports that wait to be recorded, oldest first. It is safe for concurrent use.
type backlog struct {
	// added signals a new batch. It has capacity 1.
	added chan struct{}

	mu sync.Mutex // guards the fields below
	// batches includes the batch that is being recorded.
	batches []*batch
	size    int
}

// batch holds the reports of one renewal.
type batch struct {
	reports []Report
	size    int
	// done is closed when the batch has left the backlog.
	done chan struct{}
}

func newBacklog() *backlog { return &backlog{added: make(chan struct{}, 1)} }

func (q *backlog) add(reports []Report) {
	b := &batch{reports: reports, done: make(chan struct{})}
	for i := range reports {
		b.size += reportSize + variableSize(&reports[i].HealthReport)
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(reports) == 0 || q.size+b.size > maxBacklog {
		return
	}
	q.batches = append(q.batches, b)
	q.size += b.size
	select {
	case q.added <- struct{}{}:
	default:
	}
}

// drain passes each batch to record, until ctx ends.
func (q *backlog) drain(ctx context.Context, record func([]Report)) {
	for ctx.Err() == nil {
		if b := q.first(); b != nil {
			record(b.reports)
			q.remove(b)
			continue
		}
		select {
		case <-q.added:
		case <-ctx.Done():
		}
	}
}

func (q *backlog) first() *batch {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.batches) == 0 {
		return nil
	}
	return q.batches[0]
}

func (q *backlog) last() *batch {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.batches) == 0 {
		return nil
	}
	return q.batches[len(q.batches)-1]
}

// remove removes the first batch, unless the backlog has been cleared since b was first.
func (q *backlog) remove(b *batch) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.batches) == 0 || q.batches[0] != b {
		return
	}
	q.batches[0] = nil
	q.batches = q.batches[1:]
	q.size -= b.size
	close(b.done)
}

func (q *backlog) clear() {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, b := range q.batches {
		close(b.done)
	}
	q.batches, q.size = nil, 0
}
