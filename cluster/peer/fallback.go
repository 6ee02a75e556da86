// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package peer

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hawserdb/hawser/internal/async"
)

const (
	// fallbackDelay is the time after which a pending dial also tries the node's fallback address.
	fallbackDelay = 250 * time.Millisecond
	// fallbackTimeout limits one dial of that address.
	fallbackTimeout = 2 * time.Second
)

// dialWithFallback dials d.addr. If that fails, and while it is pending, it also tries the node's
// current fallback address. If both fail, it returns the error for d.addr.
//
// The fallback reaches a restarted node while the DNS still has its previous address.
func (p *Port) dialWithFallback(ctx context.Context, d dialParams) (*authConn, error) {
	var resolved atomic.Value
	resolved.Store("")
	d.onResolved = func(addr string) { resolved.Store(addr) }
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	pending, endPending := context.WithCancel(ctx)
	var second *authConn
	var dialing sync.WaitGroup
	dialing.Go(func() {
		for {
			async.Sleep(pending, fallbackDelay)
			if second = p.dialFallback(ctx, d, resolved.Load().(string)); second != nil || pending.Err() != nil {
				cancel()
				return
			}
		}
	})
	first, err := p.dial(ctx, d)
	if err == nil {
		cancel()
	}
	endPending()
	dialing.Wait()
	if second == nil {
		return first, err
	}
	if first != nil {
		first.abandon()
	}
	return second, nil
}

// dialFallback returns a connection to the fallback address of the node d.want, or nil. It
// skips the address tried, because a second handshake with a distant node would be no faster.
func (p *Port) dialFallback(ctx context.Context, d dialParams, tried string) *authConn {
	if d.addr = p.fallback(d.want); d.addr == "" || d.addr == tried || ctx.Err() != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, fallbackTimeout)
	defer cancel()
	c, _ := p.dial(ctx, d)
	return c
}
