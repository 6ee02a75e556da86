// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"github.com/hawserdb/hawser/internal/telemetry/logging"
)

// maxPool is how many idle connections to one peer are kept.
const maxPool = 3

// maxRPCsInFlight is the number of AppendEntries under way to one peer. With
// more than one, raft pipelines, and a follower that refuses an entry while
// entries flow can wedge its replication for good (raft#612).
const maxRPCsInFlight = 1

// transport is raft's network transport with its traps closed:
//
//   - There is no fast path for heartbeats: raft handles them on another
//     goroutine, which may raise the term under a node that is just becoming
//     leader; the logs then diverge (raft#695).
//   - Requests are not pipelined: one refused append deadlocks the pipeline
//     to a follower for good (raft#612).
//   - Vote, pre-vote and TimeoutNow are repeated when a pooled connection
//     turns out to be stale: raft counts the error as a refusal and waits for
//     a whole election timeout.
//   - A batch of entries is no larger than its link carries in good time, and a
//     call gets the time that its bytes need; see link.
//   - Entries are verified before raft sees them, and raft never receives a
//     snapshot, after which it may refuse all entries (raft#697); see receive.go.
//   - After the latch closed, nothing goes out and nothing comes in.
type transport struct {
	*raft.NetworkTransport
	id      raft.ServerID
	streams *streams
	timeout time.Duration
	// batchTime is how long a batch of entries may be on its way.
	batchTime time.Duration
	failStop  *failStop
	logger    *slog.Logger
	receiver  receiver
	peers     peerProgress
	// offerTimeout is defaultOfferTimeout, but for tests.
	offerTimeout time.Duration

	consumer chan raft.RPC
	stopping chan struct{}
	wg       sync.WaitGroup
}

var (
	_ raft.Transport   = (*transport)(nil)
	_ raft.WithPreVote = (*transport)(nil)
	_ raft.WithClose   = (*transport)(nil)
)

func newTransport(c Config, l *failStop, r receiver) *transport {
	streams := newStreams(c.Streams, c.ID, c.Timeouts.Stall)
	t := &transport{
		NetworkTransport: raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
			Stream:          streams,
			MaxPool:         maxPool,
			MaxRPCsInFlight: maxRPCsInFlight,
			Timeout:         c.Timeouts.RPC,
			Logger:          logging.HCLog(newRaftLogHandler(c.Logger.Handler())).Named("raft-net"),
		}),
		id: raft.ServerID(c.ID), streams: streams, timeout: c.Timeouts.RPC, batchTime: c.Timeouts.Lease / 2,
		failStop: l, logger: c.Logger, receiver: r,
		offerTimeout: defaultOfferTimeout, consumer: make(chan raft.RPC), stopping: make(chan struct{}),
	}
	t.wg.Go(t.dispatch)
	return t
}

// SetHeartbeatHandler implements raft.Transport and does nothing, see above.
func (t *transport) SetHeartbeatHandler(func(raft.RPC)) {}

// Consumer implements raft.Transport.
func (t *transport) Consumer() <-chan raft.RPC { return t.consumer }

// Close implements raft.WithClose and does nothing: raft calls it when it
// shuts down, and the replica calls stop.
func (t *transport) Close() error { return nil }

// stop closes the transport and joins its goroutines.
func (t *transport) stop() error {
	close(t.stopping)
	err := t.NetworkTransport.Close()
	t.CloseStreams()
	t.wg.Wait()
	return err
}

// RequestVote implements raft.Transport.
func (t *transport) RequestVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	return t.retryStale(func() error { return t.NetworkTransport.RequestVote(id, target, args, resp) })
}

// RequestPreVote implements raft.WithPreVote.
func (t *transport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	return t.retryStale(func() error { return t.NetworkTransport.RequestPreVote(id, target, args, resp) })
}

// TimeoutNow implements raft.Transport.
func (t *transport) TimeoutNow(id raft.ServerID, target raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	return t.retryStale(func() error { return t.NetworkTransport.TimeoutNow(id, target, args, resp) })
}

// AppendEntries implements raft.Transport. It may cut args.Entries short: raft
// goes on after the last one that is left.
func (t *transport) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if err := t.failStop.Err(); err != nil {
		return err
	}
	for _, e := range args.Entries {
		if _, err := storedChecksum(e); err != nil {
			return fmt.Errorf("entry %d is not for others: %w", e.Index, err)
		}
	}
	err := t.append(id, target, args, resp)
	if err != nil && !isHeartbeat(args) && t.waitForPeer(string(id), args.Term) {
		err = t.append(id, target, args, resp)
	}
	return err
}

// isHeartbeat tells the calls of raft's heartbeat from those that replicate.
func isHeartbeat(args *raft.AppendEntriesRequest) bool {
	return len(args.Entries) == 0 && args.PrevLogEntry == 0 && args.LeaderCommitIndex == 0
}

// append makes one call.
func (t *transport) append(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	link, began := t.streams.links.get(string(target)), time.Now()
	entries, size := link.fit(args.Entries, t.batchTime)
	args.Entries = entries
	err := t.NetworkTransport.AppendEntries(id, target, args, resp)
	if took := time.Since(began); err == nil || took >= t.timeout {
		link.observe(size, took, err != nil)
	}
	switch {
	case err != nil:
	case resp.Success:
		t.peers.matched(string(id), args.PrevLogEntry+uint64(len(args.Entries)), time.Now())
	default:
		t.peers.with(string(id), func(peer *PeerProgress) { peer.Contact = time.Now() })
	}
	return err
}

// InstallSnapshot implements raft.Transport. It offers the snapshot, by a request
// without data. Only a released node ever asks for the data; see stream.go.
//
// While the member fetches a checkpoint, and once it has adopted one, raft is told that the member
// has everything up to the snapshot's index. An error would make raft wait for seconds after the
// fetch. The answer may be false, and is still safe: the snapshot is applied here, so it is committed
// without the member. The member refuses the next entries and says where its log ends. Raft continues
// from there, or offers a snapshot again. The answer is no match, so the log is still kept for the member.
func (t *transport) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	if err := t.failStop.Err(); err != nil {
		return err
	}
	wanted, err := t.offerSnapshot(id, target, args, resp)
	if err != nil || !wanted {
		return err
	}
	err = t.NetworkTransport.InstallSnapshot(id, target, args, resp, data)
	if err == nil && resp.Success {
		t.peers.matched(string(id), args.LastLogIndex, time.Now())
	}
	return err
}

const (
	// offerInterval is how often a member that fetches is asked again, and
	// defaultOfferTimeout for how long. Raft's goroutine for that member waits, and
	// raft waits for it when it stops.
	offerInterval       = 250 * time.Millisecond
	defaultOfferTimeout = 4 * time.Second
)

// offerSnapshot reports whether a snapshot shall be sent; otherwise resp is the answer.
func (t *transport) offerSnapshot(id raft.ServerID, target raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse) (bool, error) {
	question := *args
	question.Size = 0
	for begin := time.Now(); ; {
		err := t.NetworkTransport.InstallSnapshot(id, target, &question, resp, strings.NewReader(""))
		if err == nil {
			return !resp.Success && resp.Term <= args.Term, nil
		}
		if err.Error() != errFetching.Error() { // what comes over the wire is a text
			return false, err
		}
		if time.Since(begin) >= t.offerTimeout {
			resp.Term, resp.Success = args.Term, true
			return false, nil
		}
		select {
		case <-t.stopping:
			return false, raft.ErrTransportShutdown
		case <-t.failStop.stopped:
			return false, t.failStop.Err()
		case <-time.After(offerInterval):
		}
	}
}

// retryStale calls rpc until it does not fail for a connection that the other end
// closed: at most as often as there are pooled connections, plus once on a new
// one, and for no longer than one call may take.
func (t *transport) retryStale(rpc func() error) error {
	if err := t.failStop.Err(); err != nil {
		return err
	}
	start := time.Now()
	err := rpc()
	for range maxPool + 1 {
		if !isStale(err) || time.Since(start) > t.timeout {
			break
		}
		err = rpc()
	}
	return err
}

// isStale reports whether err is that of a connection that had been closed by
// the other end. An error that the peer answered, a refused dial and a
// deadline are not.
func isStale(err error) bool {
	if err == nil {
		return false
	}
	if op, ok := errors.AsType[*net.OpError](err); ok && (op.Op == "dial" || op.Timeout()) {
		return false
	}
	for _, target := range []error{io.EOF, io.ErrUnexpectedEOF, io.ErrClosedPipe, net.ErrClosed, syscall.ECONNRESET, syscall.EPIPE, syscall.ECONNABORTED} {
		if errors.Is(err, target) {
			return true
		}
	}
	// The decoder hides what it read from.
	return strings.HasSuffix(err.Error(), "EOF")
}

// local hands a request to the replica's own raft and waits for its answer. If
// ctx ends first, raft no longer gets it, or its answer is lost.
func (t *transport) local(ctx context.Context, command any) error {
	answer := make(chan raft.RPCResponse, 1)
	select {
	case t.consumer <- raft.RPC{Command: command, RespChan: answer}:
	case <-ctx.Done():
		return fmt.Errorf("raft does not take requests: %w", ctx.Err())
	case <-t.stopping:
		return raft.ErrTransportShutdown
	}
	select {
	case r := <-answer:
		return r.Error
	case <-ctx.Done():
		return fmt.Errorf("raft does not answer: %w", ctx.Err())
	case <-t.stopping:
		return raft.ErrTransportShutdown
	}
}
