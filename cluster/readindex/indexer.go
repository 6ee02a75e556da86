// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package readindex

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/async"
)

const op = "read index"

// Indexer determines the index that a linearizable read must wait for; the package comment
// describes the protocol. It is safe for concurrent use.
type Indexer struct {
	cfg    Config
	poller *poller
	leader *batcher    // callers of LeaderIndex
	remote *batcher    // callers while this node is not the leader
	loops  async.Group // joined before the asker's goroutines
	// samples carries the requests of Sample. It is unbuffered, so either the loop accepts a
	// request or the caller gives up.
	samples chan sampleRequest
}

// New starts an Indexer. Call Close to stop it.
func New(cfg Config) (*Indexer, error) {
	if err := cfg.check(); err != nil {
		return nil, err
	}
	x := &Indexer{
		cfg:     cfg,
		poller:  &poller{ask: cfg.Ask, onAnswer: cfg.OnAnswer, timeout: roundTimeout, inFlight: make(map[string]struct{})},
		leader:  newBatcher(op, maxWaiting),
		remote:  newBatcher(op, maxWaiting),
		samples: make(chan sampleRequest),
	}
	x.loops.Go(x.serveLeader)
	x.loops.Go(func(ctx context.Context) { x.remote.serve(ctx, x.askLeader) })
	return x, nil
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

// index runs a round if this node leads. Otherwise, or if the node turns out to have stepped down,
// it asks the leader.
func (x *Indexer) index(ctx context.Context) (uint64, error) {
	if x.cfg.ReadyTerm() != 0 {
		index, err := x.leader.wait(ctx)
		if !errors.Is(err, hawser.ErrNotLeader) || x.cfg.ReadyTerm() != 0 {
			return index, err
		}
	}
	return x.remote.wait(ctx)
}

// askLeader asks the leader for the read index on behalf of all waiting callers.
func (x *Indexer) askLeader(ctx context.Context) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	index, err := x.cfg.ReadIndexAtLeader(ctx)
	if err == nil {
		return index, nil
	}
	// This context is internal, so its expiry must not look like a caller's deadline.
	if ctx.Err() != nil && (errors.Is(err, ctx.Err()) || errors.Is(err, hawser.ErrDeadline) || errors.Is(err, hawser.ErrCanceled)) {
		return 0, &hawser.Error{Code: hawser.CodeUnavailable, Op: op, Msg: "the leader does not answer"}
	}
	return 0, fmt.Errorf("%s at the leader: %w", op, err)
}

// serveLeader runs rounds for callers, for the tick and for Sample.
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

// tick polls all voters to refresh their status. Its result also serves any callers that are
// waiting.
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
