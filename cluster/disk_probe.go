// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/hawserdb/hawser/cluster/peer/peerpb"
	"github.com/hawserdb/hawser/cluster/policy"
	"github.com/hawserdb/hawser/internal/async"
)

// probeMargin is the time that a voter gets to report a stalled disk, apart from the round trips.
const probeMargin = 250 * time.Millisecond

// serveDiskProbes performs the writes for probeDisk, one at a time, until ctx ends.
func (n *Node) serveDiskProbes(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case done := <-n.diskProbes:
			if err := n.writeProbe(); err != nil { // the log handles a failing disk
				n.log.Debug("failed to probe the disk", "error", err)
			}
			close(done)
		}
	}
}

// writeProbe syncs one byte to a temporary file. The sync of an unchanged file may not reach the device.
func (n *Node) writeProbe() error {
	path := filepath.Join(n.dir.Path(), "probe")
	f, err := n.dir.FS().OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	_, err = f.WriteAt([]byte{0}, 0)
	return errors.Join(err, f.Datasync(), f.Close(), n.dir.FS().Remove(path))
}

// probeDisk returns the time that a write to this node's disk takes. It returns after at most
// [policy.SlowAppend].
func (n *Node) probeDisk(ctx context.Context) time.Duration {
	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, policy.SlowAppend)
	defer cancel()
	done := make(chan struct{})
	select {
	case n.diskProbes <- done:
	case <-ctx.Done():
	}
	select {
	case <-done:
	case <-ctx.Done():
	}
	return time.Since(began)
}

// probeVoters is probeDisks for the other live voters.
func (n *Node) probeVoters(ctx context.Context) (working, stalled []string) {
	return n.probeDisks(ctx, slices.DeleteFunc(n.replica.voters(), func(id string) bool { return id == n.id || n.liveness(id) != policy.Alive }))
}

// probeDisks makes other nodes write to their disks. It returns the nodes that have done so in time, and
// those whose disks are stalled. A node that does not answer is in neither list.
//
// An election needs a write on a majority of the voters, so a leader probes their disks before it transfers
// the leadership. A voter that has nothing to append would not notice a stall.
func (n *Node) probeDisks(ctx context.Context, others []string) (working, stalled []string) {
	timeout := policy.SlowAppend + probeMargin + 2*n.roundTrip()
	for a := range async.PollEach(ctx, timeout, others, func(ctx context.Context, id string) (*peerpb.TermResponse, error) {
		return n.callTerm(ctx, id, &peerpb.TermRequest{ProbeDisk: true})
	}) {
		switch {
		case a.Err != nil:
		case a.Value.GetAppendMicros() >= uint64(policy.SlowAppend.Microseconds()):
			stalled = append(stalled, a.Node)
		default:
			working = append(working, a.Node)
		}
	}
	return working, stalled
}
