// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshot

import (
	"context"
	"sync"

	"github.com/hawserdb/hawser"
)

const (
	// taskBytes is the target size of a task in bytes of the file. A task that has reached this
	// size gets no further agents.
	taskBytes = 1 << 20
	// largeState is the mean version size above which an agent counts as large. Only one large
	// agent is rebuilt at a time.
	largeState = 16 << 20
)

// Verify reads the whole archive, rebuilds every version of every agent and checks its SHA-256. It
// continues past damage as far as the table is readable. If progress is not nil, Verify calls it
// periodically with the completed and total bytes; the total exceeds the file size because the file
// is read more than once. Damage is returned in the report. The error comes from ctx or from the
// underlying reader.
func (a *Archive) Verify(ctx context.Context, progress func(done, total int64)) (*Report, error) {
	return a.VerifyAtOnce(ctx, 1, progress)
}

// VerifyAtOnce is like [Archive.Verify], but uses several goroutines. Each goroutine needs as much
// memory as Verify. Calls of progress do not overlap.
func (a *Archive) VerifyAtOnce(ctx context.Context, goroutines int, progress func(done, total int64)) (*Report, error) {
	return a.newVerification(ctx, progress).run(goroutines)
}

func (a *Archive) newVerification(ctx context.Context, progress func(done, total int64)) *verification {
	return &verification{ctx: ctx, archive: a, progress: progress, total: a.trailer.size + a.trailer.table}
}

// run verifies the archive with the given number of workers.
func (x *verification) run(goroutines int) (*Report, error) {
	ctx, cancel := context.WithCancel(x.ctx)
	x.ctx = ctx
	x.tasks = make(chan *verifyTask)
	x.order = make(chan *verifyTask, 4*goroutines)
	defer x.running.Wait()
	defer cancel()
	hash := newVerifyTask((*verifier).hash)
	x.running.Go(func() { x.divide(hash) })
	for range goroutines {
		x.running.Go(x.work)
	}
	whole := &verifier{shared: x}
	for p := range x.order {
		if err := x.await(p); err != nil {
			return nil, err
		}
		whole.add(p.found)
	}
	if err := x.await(hash); err != nil {
		return nil, err
	}
	if err := ctx.Err(); err != nil { // after a cancellation, the loop above may have seen only some tasks
		return nil, err
	}
	whole.report.SHA256 = hash.found.report.SHA256
	whole.compareSummary()
	return &whole.report, nil
}

// verification is the state that the goroutines of one [Archive.VerifyAtOnce] share.
type verification struct {
	ctx     context.Context //nolint:containedctx // scoped to one VerifyAtOnce call
	archive *Archive
	// changed is nil unless the archive is a copy. It then holds the agents that differ from the
	// original.
	changed map[hawser.AgentID]bool
	running sync.WaitGroup
	// tasks feeds the workers. order carries the same tasks in file order, for merging their
	// results.
	tasks, order chan *verifyTask
	// large is a lock that lets only one goroutine at a time rebuild an agent with large states.
	large sync.Mutex

	mu          sync.Mutex
	progress    func(done, total int64) // may be nil
	done, total int64                   // done is guarded by mu
}

// verifyTask is one unit of verification work. Once done is closed, either err is set or found holds the
// findings.
type verifyTask struct {
	check func(*verifier) error
	found *verifier
	err   error
	done  chan struct{}
}

func newVerifyTask(check func(*verifier) error) *verifyTask {
	return &verifyTask{check: check, done: make(chan struct{})}
}

// divide splits the archive into verification tasks and sends them to the workers. It also sends
// every task except first to x.order, so that their results are merged in file order.
func (x *verification) divide(first *verifyTask) {
	defer close(x.order)
	defer close(x.tasks)
	if !x.dispatch(first) || !x.add((*verifier).cluster) {
		return
	}
	for i, b := range x.archive.blocks {
		entries, err := x.archive.block(i)
		if err != nil && !x.add(func(v *verifier) error { return v.block(b, err) }) {
			return
		}
		for len(entries) > 0 {
			n, bytes := 0, int64(0)
			for n < len(entries) && bytes < taskBytes {
				bytes += entries[n].length
				n++
			}
			some := entries[:n]
			if !x.add(func(v *verifier) error { return v.agents(some) }) {
				return
			}
			entries = entries[n:]
		}
	}
	x.add((*verifier).work)
}

// add creates a task that runs check and sends it to the workers. It returns false if verification
// was canceled.
func (x *verification) add(check func(*verifier) error) bool {
	p := newVerifyTask(check)
	select {
	case x.order <- p:
		return x.dispatch(p)
	case <-x.ctx.Done():
		return false
	}
}

func (x *verification) dispatch(p *verifyTask) bool {
	select {
	case x.tasks <- p:
		return true
	case <-x.ctx.Done():
		return false
	}
}

// work runs tasks until the channel is closed.
func (x *verification) work() {
	c := newCache()
	for p := range x.tasks {
		p.found = &verifier{shared: x, cache: c}
		p.err = p.check(p.found)
		close(p.done)
	}
}

// await waits for p to finish.
func (x *verification) await(p *verifyTask) error {
	select {
	case <-p.done:
		return p.err
	case <-x.ctx.Done():
		return x.ctx.Err()
	}
}

// advance reports n more bytes of progress and returns the context's error, if any.
func (x *verification) advance(n int64) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.done += n
	if x.progress != nil {
		x.progress(x.done, x.total)
	}
	return x.ctx.Err()
}

// add merges the findings of o, the verifier of the next part of the file, into v.
func (v *verifier) add(o *verifier) {
	r, found := &v.report, &o.report
	if r.First == nil && o.unplaced != nil {
		v.damaged(o.unplaced.Offset, o.unplaced.Agent, o.unplaced.Err)
	}
	if found.First != nil && (r.First == nil || found.First.Offset < r.First.Offset) {
		r.First = found.First
	}
	r.Agents += found.Agents
	r.Deleted += found.Deleted
	r.Versions += found.Versions
	r.Bytes += found.Bytes
	r.KnownBad += found.KnownBad
	r.Faults += found.Faults
	r.BadVersions += found.BadVersions
	r.Bad = append(r.Bad, found.Bad[:min(len(found.Bad), MaxBad-len(r.Bad))]...)
	v.counted.merge(&o.counted)
}
