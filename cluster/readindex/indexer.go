// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package readindex

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/flowcontrol"
)

// Answer is a voter's reply to the leader's poll.
type Answer struct {
	// Node is the responder's ID. An answer from a node other than the one polled is ignored.
	Node string
	// Term is the voter's current term.
	Term uint64
	// Wall is the voter's wall clock time.
	Wall time.Time
}

// Machine is the part of the state machine that reads wait for.
type Machine interface {
	// Wait returns once the machine has applied index, or when ctx ends.
	Wait(ctx context.Context, index uint64) error
}

const (
	// roundTimeout is the timeout of one poll of the voters, and of each request in that poll.
	roundTimeout = 500 * time.Millisecond
	// hedgeDelay is the time that a poll waits for the voters that it asked first, before it asks
	// the remaining voters.
	hedgeDelay = 5 * time.Millisecond
	// leaderTimeout is the timeout of one ReadIndexAtLeader call.
	leaderTimeout = 2 * time.Second
	// termPollInterval is the interval at which that call checks for an election.
	termPollInterval = 100 * time.Millisecond
	// idleRoundInterval is the interval at which a leader polls the voters even if no read is
	// waiting.
	idleRoundInterval = time.Second
	// maxWaiting is the max number of callers that wait for one confirmation of the leadership.
	maxWaiting = 65536
)

// Config configures an [Indexer]. All functions except OnAnswer are required. They are called from
// several goroutines, and those without a context must return quickly.
type Config struct {
	// Self is the node's own id.
	Self string
	// Term returns the node's current Raft term.
	Term func() uint64
	// ReadyTerm returns the term in which the node is the serving leader, or 0.
	ReadyTerm func() uint64
	// CommitIndex returns Raft's commit index.
	CommitIndex func() uint64
	// Voters returns the IDs of the voters of the latest configuration, whether or not it is
	// committed.
	Voters func() []string
	// Ask polls one voter, and sends it the term in which this node leads. It must return promptly
	// once ctx is done.
	Ask func(ctx context.Context, voter string, term uint64) (Answer, error)
	// ReadIndexAtLeader asks the leader for its LeaderIndex. It returns soon
	// after ctx ends, and with an error of [hawser.CodeUnavailable] when no
	// leader is known.
	ReadIndexAtLeader func(ctx context.Context) (uint64, error)
	// Machine is the local state machine.
	Machine Machine
	// OnAnswer receives every answer, including late ones. It may be nil, and must return quickly.
	OnAnswer func(voter string, a Answer)
}

const op = "read index"

// Indexer determines the index that a linearizable read must wait for; the package comment
// describes the protocol. It is safe for concurrent use.
type Indexer struct {
	cfg    Config
	poller *poller
	leader *batcher    // callers of LeaderIndex
	remote *batcher    // batches the callers that need a read index while this node is not the leader
	loops  async.Group // Close waits for these goroutines first, and then for the poller's
	// samples carries the requests of Sample. It is unbuffered, so either the loop accepts a
	// request or the caller gives up.
	samples chan sampleRequest
	// roundTrip is the time.Duration behind Distance. It derives from toVoters, which serveLeader owns,
	// or from toLeader, which askLeader owns.
	roundTrip atomic.Int64
	toVoters  voterTrips
	toLeader  flowcontrol.RoundTrip
}

// New starts an Indexer. Call Close to stop it.
func New(cfg Config) *Indexer {
	x := &Indexer{
		cfg:      cfg,
		poller:   &poller{ask: cfg.Ask, onAnswer: cfg.OnAnswer, timeout: roundTimeout, inFlight: make(map[string]struct{})},
		leader:   newBatcher(op, maxWaiting),
		remote:   newBatcher(op, maxWaiting),
		samples:  make(chan sampleRequest),
		toVoters: voterTrips{},
	}
	x.loops.Go(x.serveLeader)
	x.loops.Go(func(ctx context.Context) { x.remote.serve(ctx, x.askLeader) })
	return x
}

// Close fails all callers with [hawser.CodeUnavailable], ends the goroutines
// and waits for them. It may be called more than once.
func (x *Indexer) Close() {
	x.loops.Close()
	x.poller.wg.Wait()
	x.leader.close()
	x.remote.close()
}

// LeaderIndex returns, on the leader, an index that covers every write that
// was acknowledged anywhere before the call. It fails with
// [hawser.CodeNotLeader] on another node or if there is a newer leader, with
// [hawser.CodeUnavailable] if no majority answered in time, and with
// [hawser.CodeDeadline] or [hawser.CodeCanceled] when ctx ends.
func (x *Indexer) LeaderIndex(ctx context.Context) (uint64, error) {
	return x.leader.wait(ctx)
}

// Wait returns once the local state machine has applied every write that any node acknowledged
// before the call. A snapshot of the state machine taken afterwards serves a linearizable read.
// Wait returns the errors of LeaderIndex, of ReadIndexAtLeader and of the state machine.
func (x *Indexer) Wait(ctx context.Context) error {
	index, err := x.index(ctx)
	if err != nil {
		return err
	}
	err = x.cfg.Machine.Wait(ctx, index)
	if cause := ctx.Err(); cause != nil && errors.Is(err, cause) {
		return contextError("wait for the state machine", cause)
	}
	return err
}

// index returns the read index. If this node leads, it polls the voters to confirm its leadership.
// Otherwise, or if the node turns out to have stepped down, it asks the leader.
func (x *Indexer) index(ctx context.Context) (uint64, error) {
	if x.cfg.ReadyTerm() != 0 {
		index, err := x.leader.wait(ctx)
		if !errors.Is(err, hawser.ErrNotLeader) || x.cfg.ReadyTerm() != 0 {
			return index, err
		}
	}
	return x.remote.wait(ctx)
}

// askLeader asks the leader for the read index on behalf of all waiting callers. A new term ends the
// call, because a frozen or unreachable leader leaves its connections open.
func (x *Indexer) askLeader(ctx context.Context) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	term := x.cfg.Term()
	ctx, stop := async.WithCancelWhen(ctx, termPollInterval, func() bool { return x.cfg.Term() != term })
	defer stop()

	began := time.Now()
	index, err := x.cfg.ReadIndexAtLeader(ctx)
	if err == nil {
		x.roundTrip.Store(int64(x.toLeader.Observe(time.Since(began), time.Now())))
		return index, nil
	}
	// This context is internal, so its expiry must not look like a caller's deadline.
	if ctx.Err() != nil && (errors.Is(err, ctx.Err()) || errors.Is(err, hawser.ErrDeadline) || errors.Is(err, hawser.ErrCanceled)) {
		return 0, &hawser.Error{Code: hawser.CodeUnavailable, Op: op, Msg: "the leader did not respond"}
	}
	return 0, fmt.Errorf("%s at the leader: %w", op, err)
}

// serveLeader polls the voters on behalf of waiting readers, on every tick, and for calls of
// Sample.
func (x *Indexer) serveLeader(ctx context.Context) {
	tick := time.NewTicker(idleRoundInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-x.leader.wake:
			x.leader.run(ctx, x.round)
		case s := <-x.samples:
			s.done <- x.sample(ctx, s.term)
		case <-tick.C:
			x.tick(ctx)
		}
	}
}

// tick polls all voters to refresh their clock and disk reports. The same poll also serves any
// waiting readers.
func (x *Indexer) tick(ctx context.Context) {
	if x.cfg.ReadyTerm() == 0 {
		return
	}
	b := x.leader.take()
	index, err := x.confirm(ctx, 0)
	if b != nil {
		b.index, b.err = index, err
		close(b.done)
	}
}
