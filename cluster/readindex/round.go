// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package readindex

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/hawserdb/hawser"
)

// round runs one round for the callers that have already arrived.
func (x *Indexer) round(ctx context.Context) (uint64, error) {
	return x.confirm(ctx, hedgeDelay)
}

// confirm returns the commit index once a majority has confirmed that this node leads. Correctness
// depends on the order of its steps; see the package comment.
func (x *Indexer) confirm(ctx context.Context, hedgeAfter time.Duration) (uint64, error) {
	ready := x.cfg.ReadyTerm()
	if ready == 0 || x.cfg.Term() != ready {
		return 0, notLeader("this node does not lead, or not yet")
	}
	index := x.cfg.CommitIndex()
	confirmed := func(r reply) (bool, error) {
		if r.Term > ready {
			return false, notLeader(fmt.Sprintf("node %s is in term %d, this node leads in term %d", r.voter, r.Term, ready))
		}
		return r.Term == ready, nil
	}
	if err := x.poll(ctx, ready, hedgeAfter, confirmed); err != nil {
		return 0, err
	}
	if x.cfg.Term() != ready {
		return 0, notLeader("the term moved on while the voters were asked")
	}
	return index, nil
}

// poll returns nil once counts has accepted the answers of a majority, including this node. It
// first polls only as many voters as it needs, and polls the rest after a failure or after the
// given delay. An error from counts aborts the poll.
func (x *Indexer) poll(ctx context.Context, term uint64, hedgeAfter time.Duration, counts func(reply) (bool, error)) error {
	voters := slices.Clone(x.cfg.Voters())
	missing := len(voters)/2 + 1
	others := slices.DeleteFunc(voters, func(v string) bool { return v == x.cfg.Self })
	if len(others) < len(voters) {
		missing--
	}
	if missing <= 0 {
		return nil
	}
	r := &round{term: term, voters: others, replies: make(chan reply, len(others)), asked: make([]bool, len(others))}
	timeout := time.NewTimer(roundTimeout)
	defer timeout.Stop()
	needed := missing
	if hedgeAfter == 0 {
		needed = len(others)
	}
	x.poller.begin(ctx, r, needed)
	defer x.poller.end()
	late := time.NewTimer(hedgeAfter)
	defer late.Stop()
	for open := len(others); missing > 0; {
		if open < missing {
			return noMajority("too many voters cannot be reached or are behind")
		}
		select {
		case <-ctx.Done():
			return closedError(op)
		case <-timeout.C:
			return noMajority(fmt.Sprintf("no majority of the voters answered within %v", roundTimeout))
		case <-late.C:
			x.poller.askRest(ctx, r)
		case answer := <-r.replies:
			open--
			counted := false
			if answer.err == nil && answer.Node == answer.voter {
				var err error
				if counted, err = counts(answer); err != nil {
					return err
				}
			}
			if counted {
				missing--
			} else {
				x.poller.askRest(ctx, r)
			}
		}
	}
	return nil
}

// sampleRequest asks the loop for a poll. done is buffered for the result.
type sampleRequest struct {
	term uint64
	done chan error
}

// Sample polls all voters on behalf of a node that leads in term but is not ready yet. It returns
// once a majority, including this node, has answered with any term. The answers are passed to
// OnAnswer. Sample proves nothing for reads; a new leader uses it to learn the voters' wall clocks.
// It returns the same errors as LeaderIndex.
func (x *Indexer) Sample(ctx context.Context, term uint64) error {
	request := sampleRequest{term: term, done: make(chan error, 1)}
	select {
	case x.samples <- request:
	case <-x.loops.Context().Done():
		return closedError("ask the voters")
	case <-ctx.Done():
		return contextError("ask the voters", ctx.Err())
	}
	select {
	case err := <-request.done:
		return err
	case <-ctx.Done():
		return contextError("ask the voters", ctx.Err())
	}
}

func (x *Indexer) sample(ctx context.Context, term uint64) error {
	return x.poll(ctx, term, 0, func(reply) (bool, error) { return true, nil })
}

func notLeader(why string) error {
	return &hawser.Error{Code: hawser.CodeNotLeader, Op: op, Msg: why}
}

func noMajority(why string) error {
	return &hawser.Error{Code: hawser.CodeUnavailable, Op: op, Msg: why + "; repeat"}
}
