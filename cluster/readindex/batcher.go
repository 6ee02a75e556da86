// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package readindex

import (
	"context"
	"errors"
	"sync"

	"github.com/hawserdb/hawser"
)

// batcher batches concurrent callers into runs of a function. One run executes at a time, and
// serves exactly the callers that were waiting when it began.
type batcher struct {
	op         string
	maxWaiting int
	wake       chan struct{} // capacity 1; if it is full, the loop will run again

	mu     sync.Mutex
	next   *batch // the callers that wait for the next run of the batched function, or nil
	closed bool
}

// batch represents the callers that share one run of the batched function. index and err are
// written before done is closed, and read afterwards.
type batch struct {
	callers int // guarded by batcher.mu
	done    chan struct{}
	index   uint64
	err     error
}

func newBatcher(op string, maxWaiting int) *batcher {
	return &batcher{op: op, maxWaiting: maxWaiting, wake: make(chan struct{}, 1)}
}

// wait returns the result of the first run of the batched function that begins after wait is
// called.
func (g *batcher) wait(ctx context.Context) (uint64, error) {
	if err := ctx.Err(); err != nil {
		return 0, contextError(g.op, err)
	}
	b, err := g.join()
	if err != nil {
		return 0, err
	}
	select {
	case <-b.done:
		return b.index, b.err
	case <-ctx.Done():
		g.leave(b)
		return 0, contextError(g.op, ctx.Err())
	}
}

func (g *batcher) join() (*batch, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed {
		return nil, closedError(g.op)
	}
	if g.next == nil {
		g.next = &batch{done: make(chan struct{})}
	}
	if g.next.callers >= g.maxWaiting {
		return nil, &hawser.Error{Code: hawser.CodeOverloaded, Op: g.op, Msg: "too many reads are queued on this node"}
	}
	g.next.callers++
	select {
	case g.wake <- struct{}{}:
	default:
	}
	return g.next, nil
}

func (g *batcher) leave(b *batch) {
	g.mu.Lock()
	defer g.mu.Unlock()
	b.callers--
}

// take returns the batch of waiting callers, so that later callers join a new batch. It returns nil
// if no caller is waiting.
func (g *batcher) take() *batch {
	g.mu.Lock()
	defer g.mu.Unlock()
	b := g.next
	g.next = nil
	if b == nil || b.callers == 0 {
		return nil
	}
	return b
}

// serve runs f for each batch of callers until ctx is done.
func (g *batcher) serve(ctx context.Context, f func(context.Context) (uint64, error)) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-g.wake:
			g.run(ctx, f)
		}
	}
}

// run calls f once on behalf of all waiting callers. It does nothing if no caller is waiting.
func (g *batcher) run(ctx context.Context, f func(context.Context) (uint64, error)) {
	b := g.take()
	if b == nil {
		return
	}
	b.index, b.err = f(ctx)
	close(b.done)
}

// close fails the waiting callers and rejects later ones. The loop must have stopped.
func (g *batcher) close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.closed = true
	if g.next != nil {
		g.next.err = closedError(g.op)
		close(g.next.done)
		g.next = nil
	}
}

func closedError(op string) error {
	return &hawser.Error{Code: hawser.CodeUnavailable, Op: op, Msg: "this node is stopping; try another node"}
}

// contextError returns the error for a caller whose context is done.
func contextError(op string, cause error) error {
	code := hawser.CodeDeadline
	if errors.Is(cause, context.Canceled) {
		code = hawser.CodeCanceled
	}
	return &hawser.Error{Code: code, Op: op, Err: cause}
}
