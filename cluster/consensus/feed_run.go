// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// run sends requests and receives responses until the feed ends.
func (f *feed) run() {
	var sender sync.WaitGroup
	defer sender.Wait()
	if !f.isDistant {
		sender.Go(func() { f.end(f.send(f.call)) })
		f.end(f.watch(nil))
		return
	}
	pipe, err := f.t.NetworkTransport.AppendEntriesPipeline(raft.ServerID(f.id), raft.ServerAddress(f.id))
	if err != nil {
		f.end(errNoFeed)
		return
	}
	write := func(req *raft.AppendEntriesRequest) error {
		if _, err := pipe.AppendEntries(req, &raft.AppendEntriesResponse{}); err != nil {
			return errNoFeed
		}
		return nil
	}
	sender.Go(func() { f.end(f.send(write)) })
	f.end(f.watch(pipe.Consumer()))
	// Closing unblocks the sender. Raft's own use of the pipeline lacks this step (raft#612).
	_ = pipe.Close() // never fails
}

// call sends a request to a near member, and waits for the response. The pipeline would cost two more
// switches between goroutines, and further requests would only queue for the member's disk.
func (f *feed) call(req *raft.AppendEntriesRequest) error {
	var resp raft.AppendEntriesResponse
	if err := f.t.call(raft.ServerID(f.id), raft.ServerAddress(f.id), req, &resp); err != nil {
		return err
	}
	return f.receive(req, &resp)
}

// feedChecks is the number of times per RPC timeout that a feed checks whether it must end.
const feedChecks = 10

// watch receives the pipeline's responses, if there is a pipeline. It returns the reason to end the feed.
func (f *feed) watch(responses <-chan raft.AppendFuture) error {
	check := time.NewTicker(f.t.timeout / feedChecks)
	defer check.Stop()
	for {
		select {
		case <-f.ended:
			return errNoFeed
		case <-check.C:
			if err := f.check(); err != nil {
				return err
			}
		case call := <-responses:
			if call.Error() != nil {
				return errNoFeed
			}
			if err := f.receive(call.Request(), call.Response()); err != nil {
				return err
			}
		}
	}
}

// check returns an error if the feed is no longer needed, no longer suits the distance, or has timed out.
func (f *feed) check() error {
	if !f.t.receiver.SendsTo(f.id, f.term) {
		return errNoFeed
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.flow.link.isDistant() != f.isDistant {
		return errNoFeed
	}
	if f.isDistant && f.flow.expire(f.t.timeout, time.Now()) {
		return errFeedTimeout
	}
	return nil
}

// receive records the response to req, which is the oldest request in flight. It returns errNoFeed unless
// the member has accepted req.
func (f *feed) receive(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if resp.Term != f.term || !resp.Success {
		return errNoFeed
	}
	now := time.Now()
	f.t.peers.accepted(f.id, req, now)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.flow.confirm(now)
	f.match = lastOf(req).index
	f.responses++
	f.wakeLocked()
	f.answered.Broadcast()
	return nil
}
