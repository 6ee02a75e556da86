// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package async

import (
	"context"
	"sync"
	"time"
)

// Group is the goroutines of one owner. The zero value is ready. Safe for concurrent use.
type Group struct {
	once    sync.Once
	ctx     context.Context //nolint:containedctx // the lifetime of the group
	cancel  context.CancelFunc
	running sync.WaitGroup
}

// Context returns the context that Close ends.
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

// Every runs f in a goroutine: at once, and then at each tick of d.
func (g *Group) Every(d time.Duration, f func(ctx context.Context)) {
	g.Go(func(ctx context.Context) {
		f(ctx)
		Every(ctx, d, func() { f(ctx) })
	})
}

// Close ends the context and waits for the goroutines. It may be called again, and without Go.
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
		if ctx.Err() == nil { // both may have come at once
			f()
		}
	}
}
