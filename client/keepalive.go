// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"sync"
	"time"

	"github.com/hawserdb/hawser"
)

const (
	// renewalsPerTTL is the number of renewals per TTL.
	renewalsPerTTL = 6
	// maxFollowed limits the number of agents for which one lease renewal message reports the
	// version that this client has cached. The limit is needed because a message must not exceed
	// 512 KiB.
	maxFollowed = 256
	// renewTimeout is the initial timeout of a renewal; see [keepAliveStream.timeout]. renewPause is
	// the pause after a failed renewal.
	renewTimeout = 500 * time.Millisecond
	renewPause   = 50 * time.Millisecond
	// maxRenewed is the maximum number of leases in one message.
	maxRenewed = 4096
	// maxLateWait is the time after a renewal's timeout for which its response is still awaited.
	maxLateWait = 2 * time.Second
)

// keepAlive renews all leases of a client on one stream, one message at a time. Its goroutine runs
// while the client has leases.
type keepAlive struct {
	client *Client
	wake   chan struct{}

	mu       sync.Mutex
	leases   map[hawser.LeaseID]*lease
	interval time.Duration // the current interval between renewals
	running  bool
	closed   bool
}

func newKeepAlive(c *Client) *keepAlive {
	return &keepAlive{client: c, wake: make(chan struct{}, 1), leases: make(map[hawser.LeaseID]*lease)}
}

// add starts renewing the lease l. The parameter confirmed is how long l remains valid without a
// renewal.
func (r *keepAlive) add(l *lease, confirmed time.Duration) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return errClosed
	}
	r.leases[l.id] = l
	if !r.running {
		r.running = true
		r.client.spawn(r.run)
	}
	if confirmed > 2*r.interval && r.interval > 0 {
		return nil // the next regular renewal comes early enough for this lease
	}
	select {
	case r.wake <- struct{}{}:
	default:
	}
	return nil
}

func (r *keepAlive) remove(l *lease) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.leases, l.id)
}

// loseAll ends all leases locally, without notifying the cluster.
func (r *keepAlive) loseAll(why string) {
	for _, l := range r.clear(false) {
		l.lose(why)
	}
}

// close ends all leases, and notifies the cluster in the background.
func (r *keepAlive) close() {
	for _, l := range r.clear(true) {
		if idle := l.lose("the client was closed"); idle { // if a function is still running, the lease is ended when that function returns
			r.client.background(l.end)
		}
	}
}

// clear removes and returns all leases. If closed is set, no lease can be added afterward.
func (r *keepAlive) clear(closed bool) map[hawser.LeaseID]*lease {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = r.closed || closed
	leases := r.leases
	r.leases = map[hawser.LeaseID]*lease{}
	return leases
}

// next returns the leases to renew and the interval until the next round. If ok is false, there are
// no leases and the goroutine must exit.
func (r *keepAlive) next() (leases []*lease, interval time.Duration, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.leases) == 0 || r.closed {
		r.running = false
		return nil, 0, false
	}
	interval = hawser.MaxTTL
	for _, l := range r.leases {
		leases = append(leases, l)
		if interval = min(interval, l.ttl/renewalsPerTTL); l.hasReporters() {
			interval = min(interval, reportInterval)
		}
	}
	r.interval = interval
	return leases, interval, true
}

func (r *keepAlive) run() {
	s := &keepAliveStream{client: r.client, tour: attemptOrder{leader: true}}
	defer s.closeSpare()
	defer s.closeLeft()
	defer s.end()
	for {
		leases, interval, ok := r.next()
		if !ok {
			return
		}
		due := time.Now().Add(interval) // counted from the request, so that distance does not use up the TTL
		if err := s.renewAll(r.client.ctx, leases, due); err != nil {
			r.client.cfg.Logger.Debug("failed to renew leases", "error", err)
			for _, l := range leases {
				l.recordAuthError(err)
			}
			due = time.Now()
			if !r.client.token.isOutdated(s.tokenSerial, err) {
				due = due.Add(pauseAfter(err, interval))
			}
		}
		select {
		case <-time.After(max(time.Until(due), renewPause)):
		case <-r.wake:
		case <-r.client.ctx.Done():
			return
		}
	}
}

// pauseAfter returns the pause after a failed renewal. The pause is usually short, because waiting
// for an unresponsive node can make a lease expire. After an authorization error, a quick retry
// would be useless.
func pauseAfter(err error, interval time.Duration) time.Duration {
	if isAuthError(err) {
		return interval
	}
	return min(interval, renewPause)
}
