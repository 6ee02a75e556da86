// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc/health/grpc_health_v1"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/gossip"
)

const (
	// watchEvery is how often the node looks after itself, hurryEvery the
	// same until it is ready.
	watchEvery = time.Second
	hurryEvery = 50 * time.Millisecond
	// ballastEvery is how often it looks at the ballast file.
	ballastEvery = 30 * time.Second
	// ballastFloor is the free space below which it is looked at each time.
	ballastFloor = 64 << 20
)

// watch keeps the node's readiness, free space and metadata up to date.
func (n *Node) watch(ctx context.Context) {
	var told gossip.Meta
	ballast := time.Now()
	for {
		n.look(ctx, &told)
		if time.Since(ballast) > ballastEvery || n.shortOfSpace() {
			ballast = time.Now()
			if _, err := n.dir.EnsureBallast(); err != nil {
				n.log.Warn("ballast file", "error", err)
			}
		}
		every := watchEvery
		if !n.isReady.Load() {
			every = hurryEvery
		}
		timer := time.NewTimer(every)
		select {
		case <-ctx.Done():
			timer.Stop()
			return
		case <-n.done:
			timer.Stop()
			n.setReady(false)
			return
		case <-timer.C:
		}
	}
}

func (n *Node) look(ctx context.Context, told *gossip.Meta) {
	if s, err := n.space(); err == nil {
		n.lastSpace.Store(s)
		n.lookAtDisks(s)
	}
	if !n.hasJoined() {
		n.setReady(false)
		return
	}
	if err := errors.Join(n.learnAddresses(), n.markStarted()); err != nil {
		n.halt(err)
		return
	}
	if m := n.meta(); worthTelling(m, *told) {
		n.pool.Load().Update(m)
		*told = m
	}
	n.lookForConditions()
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	begun := time.Now()
	ready := n.Ready(ctx) == nil
	n.setReady(ready)
	if !ready {
		begun = time.Time{}
	}
	n.guard.CaughtUp(begun)
}

// shortOfSpace reports whether so little is free that the ballast has to be
// given up at once, so that the log can still be cut.
func (n *Node) shortOfSpace() bool {
	s, known := n.lastSpace.Load().(space)
	return known && s.free < ballastFloor
}

// worthTelling reports whether next differs from what the others were told by
// more than noise.
func worthTelling(next, told gossip.Meta) bool {
	const step = 64 << 20
	if next.FreeBytes/step == told.FreeBytes/step {
		next.FreeBytes = told.FreeBytes
	}
	return next != told
}

func (n *Node) setReady(ready bool) {
	status := grpc_health_v1.HealthCheckResponse_NOT_SERVING
	if ready {
		status = grpc_health_v1.HealthCheckResponse_SERVING
	}
	if n.isReady.Swap(ready) != ready {
		n.log.Info("readiness changed", "ready", ready)
	}
	n.grpcHealth.SetServingStatus("", status)
}

// Ready returns nil once the node can take calls: it belongs to a cluster,
// knows its leader and has caught up with it. Otherwise the error says what is
// missing. It does one linearizable wait.
func (n *Node) Ready(ctx context.Context) error {
	if err := n.healthy(ctx); err != nil {
		return err
	}
	if err := n.checkJoined(); err != nil {
		return err
	}
	if p := n.catchUp.Progress(); p.Source != "" {
		return &hawser.Error{Code: hawser.CodeUnavailable, Msg: "this node is far behind: " + p.String()}
	}
	if n.recovering.Load() {
		return &hawser.Error{Code: hawser.CodeUnavailable, Msg: "a recovered administrator's token is not good yet"}
	}
	if err := n.reads.Wait(ctx); err != nil {
		return err
	}
	return n.guard.CheckOn()
}

// newest returns when the machine has all that the cluster had when it was called.
func (n *Node) newest(ctx context.Context) error {
	if err := n.checkJoined(); err != nil {
		return err
	}
	return n.reads.Wait(ctx)
}

// hasLeader reports whether the node knows a leader.
func (n *Node) hasLeader() bool {
	return n.hasJoined() && n.replica.Leader() != ""
}

// healthy returns nil while the process works as it should.
func (n *Node) healthy(context.Context) error {
	select {
	case <-n.done:
		if n.haltErr == nil {
			return errors.New("the node was stopped")
		}
		return n.haltErr
	default:
		return nil
	}
}
