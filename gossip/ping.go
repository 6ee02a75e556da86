// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gossip

import (
	"context"
	"net"
	"sync"
	"time"
)

// pingMembers pings all live members in every probeInterval, to measure [Member.Answered].
//
// memberlist has its own probes, but reports only those that were answered. Their rate also
// falls with the number of members and after each failure.
func (p *Pool) pingMembers(ctx context.Context) {
	ticker := time.NewTicker(probeInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}

		var pings sync.WaitGroup
		for _, m := range p.Members() {
			if m.Liveness == Alive && m.ID != p.cfg.ID {
				pings.Go(func() { p.delegate.table.pinged(m.ID, p.answersPing(m)) })
			}
		}
		pings.Wait()
	}
}

// answersPing reports whether m answers one UDP ping within probeTimeout.
func (p *Pool) answersPing(m Member) bool {
	address, err := net.ResolveUDPAddr("udp", m.GossipAddress)
	if err != nil {
		return false
	}
	_, err = p.list.Ping(m.ID, address)
	return err == nil
}
