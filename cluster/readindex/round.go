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

// round runs one round for callers that have all arrived before.
func (x *Indexer) round(ctx context.Context) (uint64, error) {
	return x.confirm(ctx, patience)
}

// confirm returns the commit index once a majority has confirmed that this node leads. The order
// of its steps makes it right; see the package comment.
func (x *Indexer) confirm(ctx context.Context, patience time.Duration) (uint64, error) {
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
	if err := x.poll(ctx, ready, patience, confirmed); err != nil {
		return 0, err
	}
	if x.cfg.Term() != ready {
		return 0, notLeader("the term moved on while the voters were asked")
	}
	return index, nil
}

// poll returns nil once a majority's answers count, the own one included. It asks no more voters
// than it needs, and the others when one has failed it or patience is over. counts may refuse the
// whole poll.
func (x *Indexer) poll(ctx context.Context, term uint64, patience time.Duration, counts func(reply) (bool, error)) error {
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
	if patience == 0 {
		needed = len(others)
	}
	x.asker.begin(ctx, r, needed)
	defer x.asker.end()
	late := time.NewTimer(patience)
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
			x.asker.askRest(ctx, r)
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
				x.asker.askRest(ctx, r)
			}
		}
	}
	return nil
}

// sampleRequest asks the loop for a poll. done has room for the result.
type sampleRequest struct {
	term uint64
	done chan error
}

// Sample asks all voters about themselves for a node that leads in term but is
// not ready yet, and returns once a majority answered, the own node included,
// whatever their terms. The answers go to OnAnswer. It proves nothing for
// reads: it is how a new leader learns the voters' wall clocks. Errors are
// those of LeaderIndex.
func (x *Indexer) Sample(ctx context.Context, term uint64) error {
	request := sampleRequest{term: term, done: make(chan error, 1)}
	select {
	case x.samples <- request:
	case <-x.loops.Context().Done():
		return closedError("ask the voters")
	case <-ctx.Done():
		return ended("ask the voters", ctx.Err())
	}
	select {
	case err := <-request.done:
		return err
	case <-ctx.Done():
		return ended("ask the voters", ctx.Err())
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
