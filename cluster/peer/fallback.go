// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package peer

import (
	"context"
	"sync"
	"time"

	"github.com/hawserdb/hawser/internal/async"
)

const (
	// fallbackDelay is the time after which a pending dial also tries the node's fallback address.
	fallbackDelay = 250 * time.Millisecond
	// fallbackTimeout limits one dial of that address.
	fallbackTimeout = time.Second
)

// dialWithFallback dials d.addr. If that fails, and while it is pending, it also tries the node's
// current fallback address. If both fail, it returns the error for d.addr.
//
// A restarted node can win an election while the DNS still has its previous address, and the others
// must then reach it with their calls. Raft streams have no fallback, so that a restarted follower
// becomes ready only once its name resolves. Otherwise a rolling restart would be so fast that all
// names are outdated for clients at once.
func (p *Port) dialWithFallback(ctx context.Context, d dialParams) (*authConn, error) {
	if d.kind != kindRPC {
		return p.dial(ctx, d)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	pending, endPending := context.WithCancel(ctx)
	var second *authConn
	var dialing sync.WaitGroup
	dialing.Go(func() {
		for {
			async.Sleep(pending, fallbackDelay)
			if second = p.dialFallback(ctx, d); second != nil || pending.Err() != nil {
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

// dialFallback returns a connection to the fallback address of the node d.want, or nil.
func (p *Port) dialFallback(ctx context.Context, d dialParams) *authConn {
	if d.addr = p.fallback(d.want); d.addr == "" || ctx.Err() != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, fallbackTimeout)
	defer cancel()
	c, _ := p.dial(ctx, d)
	return c
}
