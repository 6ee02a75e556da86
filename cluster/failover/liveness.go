// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package failover

import (
	"context"
	"time"

	"github.com/hawserdb/hawser/cluster/policy"
	"github.com/hawserdb/hawser/internal/async"
)

const (
	// dialTimeout is the timeout for dialling the liveness connection. The delay after a failed
	// dial doubles from minRedialPause to redialPause. The first retries must be quick, because the
	// kernel may close a dead process's connections before its listener. A dial in between is reset
	// instead of refused, which does not prove that the process is dead.
	dialTimeout    = 3 * time.Second
	minRedialPause = time.Millisecond
	redialPause    = 100 * time.Millisecond
	// pingAfter is the time without Raft contact after which the node pings the leader. pingTimeout
	// is the timeout of one ping.
	pingAfter   = 300 * time.Millisecond
	pingTimeout = 300 * time.Millisecond
)

// LivenessConn is an idle connection to the process of another node.
type LivenessConn interface {
	// Done returns a channel that is closed when the connection ends.
	Done() <-chan struct{}
	// BootID distinguishes the remote process from other processes of the same node.
	BootID() uint64
	Close()
}

// follow switches to a new leader or term, and closes the connection to the previous leader.
func (d *Detector) follow(ctx context.Context, to target) {
	if to == d.watched {
		return
	}
	if d.closeConn != nil {
		d.closeConn()
		d.closeConn = nil
	}
	d.watched = to
	d.mu.Lock()
	d.of, d.connState, d.mute, d.faltered = to, policy.ConnNone, time.Time{}, time.Time{}
	d.mu.Unlock()
	if to.leader == "" || to.leader == d.cfg.Self {
		return
	}
	ctx, d.closeConn = context.WithCancel(ctx)
	d.tasks.Go(func(context.Context) { d.maintainConn(ctx, to) })
}

// maintainConn maintains the liveness connection to a leader. It assumes that the first process
// that answers is the leader. Until a process has answered, a refused dial does not show that the
// leader is dead, because the address may be stale.
func (d *Detector) maintainConn(ctx context.Context, to target) {
	var leading uint64 // boot ID of the leader's process, once it is known
	known, pause := false, minRedialPause
	for ctx.Err() == nil {
		line, err := d.dial(ctx, to.leader)
		switch {
		case err == nil && !known:
			leading, known = line.BootID(), true
			d.setConnState(to, policy.ConnUp)
		case err == nil && line.BootID() != leading:
			d.setConnState(to, policy.ConnRestarted)
		case err == nil:
			d.setConnState(to, policy.ConnUp)
		case known && d.cfg.Refused(err):
			d.setConnState(to, policy.ConnRefused)
		}
		if err != nil {
			async.Sleep(ctx, pause)
			pause = min(2*pause, redialPause)
			continue
		}
		pause = minRedialPause
		opened := time.Now()
		select {
		case <-line.Done():
		case <-ctx.Done():
		}
		line.Close()
		d.setConnState(to, policy.ConnNone)
		if time.Since(opened) < redialPause { // the peer accepts and closes immediately
			async.Sleep(ctx, redialPause)
		}
	}
}

func (d *Detector) dial(ctx context.Context, leader string) (LivenessConn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	return d.cfg.Dial(ctx, leader)
}

func (d *Detector) setConnState(to target, line policy.ConnState) {
	d.mu.Lock()
	changed := d.of == to && d.connState != line
	if changed {
		d.connState = line
	}
	d.mu.Unlock()
	if changed && line > policy.ConnUp {
		d.signal()
	}
}

func (d *Detector) signal() {
	select {
	case d.wake <- struct{}{}:
	default:
	}
}

// pingIfDoubtful pings a leader that has had no recent Raft contact or misses gossip probes. At most
// one ping is in flight.
func (d *Detector) pingIfDoubtful(ctx context.Context, s policy.LeaderView) {
	to := target{s.Leader, s.Term}
	follows := to.leader != "" && to.leader != d.cfg.Self
	doubtful := follows && (!s.Heard || s.Silent > pingAfter || s.MissesProbes())
	d.mu.Lock()
	defer d.mu.Unlock()
	if !doubtful {
		d.mute = time.Time{}
		return
	}
	if d.pinging || d.of != to {
		return
	}
	d.pinging = true
	if d.mute.IsZero() {
		d.mute = time.Now()
	}
	d.tasks.Go(func(context.Context) { d.ping(ctx, to) })
}

func (d *Detector) ping(ctx context.Context, to target) {
	asked := time.Now()
	limit, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	err := d.cfg.Ping(limit, to.leader)
	if err != nil { // avoid a busy loop if pings fail immediately
		async.Sleep(ctx, retryInterval-time.Since(asked))
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.pinging = false
	if err == nil && d.of == to {
		d.mute = time.Time{}
	}
}
