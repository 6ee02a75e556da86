// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/hawserdb/hawser/internal/async"
)

const (
	// transferTimeout limits the leadership transfer during Close. drainTimeout limits the wait for
	// calls in flight after that.
	transferTimeout = 3 * time.Second
	drainTimeout    = 3 * time.Second
	// stallTimeout limits the wait for other voters' disks. It equals the timeout of their watchdogs.
	stallTimeout = 10 * time.Second
)

// Close stops the node gracefully. It marks the node as not ready, transfers the leadership, lets
// calls in flight finish, and makes all data durable. Both ctx and internal timeouts limit its
// waits. It returns when all goroutines of the node have ended, and may be called more than once.
func (n *Node) Close(ctx context.Context) error {
	n.closeOnce.Do(func() { n.closeErr = n.close(ctx) })
	return n.closeErr
}

// Crash simulates a crash, as far as that is possible within a process. It stops the node without
// transferring the leadership, draining calls or flushing data. It is for tests.
func (n *Node) Crash() {
	n.halt(errCrash)
	_ = n.Close(context.Background())
}

var errCrash = errors.New("simulated crash")

func (n *Node) close(ctx context.Context) error {
	if n.grpcHealth != nil {
		n.grpcHealth.Shutdown()
	}
	n.isReady.Store(false)
	built, stopped := n.built.Load(), n.Err() != nil
	if built && !stopped {
		n.transferLeadership(ctx)
	}
	errs := n.closeServers(ctx)
	if built && !stopped {
		n.writeLastIncrement(ctx)
	}
	if n.auditLog != nil {
		n.auditLog.Close()
	}
	n.tasks.Close()
	n.quarantining.Wait()
	if built {
		errs = append(errs, n.closeComponents(ctx, !stopped))
	}
	if n.peerGRPC != nil {
		drain, cancel := context.WithTimeout(ctx, time.Second)
		errs = append(errs, n.peerGRPC.Close(drain))
		cancel()
	}
	if n.port != nil {
		_ = n.port.Close()
	}
	if n.hosts != nil {
		n.hosts.Close()
	}
	switch {
	case n.machine == nil:
	case stopped:
		_ = n.machine.Discard() // if the state machine has failed, Discard only repeats that error
	default:
		errs = append(errs, n.machine.Close())
	}
	if n.dir != nil {
		errs = append(errs, n.dir.Close())
	}
	n.haltOnce.Do(func() { close(n.done) })
	n.log.Info("node stopped")
	return errors.Join(errs...)
}

// transferLeadership passes the leadership to another voter before this node stops, so that the
// cluster does not have to wait for a failover.
func (n *Node) transferLeadership(ctx context.Context) {
	if !n.replica.IsLeader() || len(n.replica.voters()) < 2 {
		return
	}
	n.awaitVotersDisks(ctx)
	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	if err := n.replica.Transfer(ctx, ""); err != nil {
		n.log.Warn("failed to transfer leadership", "error", err)
	}
}

// awaitVotersDisks keeps this leader in office while a majority without it needs a stalled disk. Such
// a majority cannot store a new term, so it could not renew leases.
func (n *Node) awaitVotersDisks(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, stallTimeout)
	defer cancel()
	for n.replica.IsLeader() {
		working, stalled := n.probeVoters(ctx)
		if len(stalled) == 0 || len(working) > len(n.replica.voters())/2 {
			return
		}
		n.log.Info("delaying the stop, because the disks of other voters are stalled", "voters", stalled)
		if !async.Sleep(ctx, probeMargin) {
			return
		}
	}
}

func (n *Node) closeServers(ctx context.Context) (errs []error) {
	drain, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	if n.Err() != nil {
		cancel()
	}
	if n.clientGRPC != nil {
		n.muxServer.Drain()
		errs = append(errs, n.clientGRPC.Close(drain))
		n.muxServer.CloseLocal(drain)
		n.muxServer.Close()
	}
	if n.http != nil {
		errs = append(errs, n.http.close(drain))
	}
	return errs
}

// closeComponents stops the components, outermost first. The client and HTTP servers must be closed
// already. If leave is true, the node announces its departure through gossip.
func (n *Node) closeComponents(ctx context.Context, leave bool) error {
	n.backups.Close()
	if n.detector != nil {
		n.detector.Close()
	}
	if n.jobs != nil {
		n.jobs.Close()
		n.compactor.Close()
	}
	n.scrubber.Close()
	n.digests.Close()
	if n.controller != nil {
		n.controller.Close()
	}
	n.catchUp.Close()
	n.tracker.Close()
	n.hub.Close()
	n.streams.Close()
	n.reads.Close()
	n.proposer.Close()
	err := errors.Join(n.discovery.close(), n.replica.shutdown(ctx), n.checkpoints.Source.Close())
	if pool := n.pool.Load(); pool != nil {
		if leave {
			_ = pool.Leave(ctx)
		}
		_ = pool.Close()
	}
	return err
}
