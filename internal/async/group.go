// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package async

import (
	"context"
	"sync"
	"time"
)

// Group manages the background goroutines of one component. The zero value is ready to use, and it
// is safe for concurrent use.
type Group struct {
	once    sync.Once
	ctx     context.Context //nolint:containedctx // the lifetime of the group
	cancel  context.CancelFunc
	running sync.WaitGroup
}

// Context returns the context that Close cancels.
func (g *Group) Context() context.Context {
	g.once.Do(func() { g.ctx, g.cancel = context.WithCancel(context.Background()) })
	return g.ctx
}

// Go runs f in a goroutine. f must return soon after its context ends. Call Go before Close, or
// from a goroutine of the group.
//
//nolint:contextcheck,nolintlint // f lives as long as the group, whatever context its caller has
func (g *Group) Go(f func(ctx context.Context)) {
	g.running.Go(func() { f(g.Context()) })
}

// Every starts a goroutine that calls f immediately and then every d.
func (g *Group) Every(d time.Duration, f func(ctx context.Context)) {
	g.Go(func(ctx context.Context) {
		f(ctx)
		Every(ctx, d, func() { f(ctx) })
	})
}

// Close cancels the context and waits for the goroutines. It is safe to call repeatedly, or on an
// unused Group.
func (g *Group) Close() {
	g.Context()
	g.cancel()
	g.running.Wait()
}

// Every calls f at each tick, the first time after d, until ctx ends.
func Every(ctx context.Context, d time.Duration, f func()) {
	ticker := time.NewTicker(d)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		if ctx.Err() == nil { // select may have picked the tick although ctx is done
			f()
		}
	}
}

// WithCancelWhen returns a context that is canceled once isOver returns true. It calls isOver at
// intervals of d. stop cancels the context and joins its goroutine.
func WithCancelWhen(ctx context.Context, d time.Duration, isOver func() bool) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var polling sync.WaitGroup
	polling.Go(func() {
		Every(ctx, d, func() {
			if isOver() {
				cancel()
			}
		})
	})
	return ctx, func() {
		cancel()
		polling.Wait()
	}
}
