// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package readindex

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
)

// round confirms the leadership with one poll of the voters, and returns the read index for the
// callers that are already waiting.
func (x *Indexer) round(ctx context.Context) (uint64, error) {
	return x.confirm(ctx, hedgeDelay)
}

// confirm returns the commit index once a majority has confirmed that this node leads. Correctness
// depends on the order of its steps; see the package comment.
func (x *Indexer) confirm(ctx context.Context, hedgeAfter time.Duration) (uint64, error) {
	ready := x.cfg.ReadyTerm()
	if ready == 0 || x.cfg.Term() != ready {
		return 0, notLeader("this node is not the leader, or is not ready to lead yet")
	}
	index := x.cfg.CommitIndex()
	confirmed := func(r reply) (bool, error) {
		if r.Term > ready {
			return false, notLeader(fmt.Sprintf("node %s is in term %d, but this node is the leader of term %d", r.voter, r.Term, ready))
		}
		return r.Term == ready, nil
	}
	if err := x.poll(ctx, ready, hedgeAfter, confirmed); err != nil {
		return 0, err
	}
	if x.cfg.Term() != ready {
		return 0, notLeader("the term changed while leadership was being confirmed")
	}
	return index, nil
}

// poll polls the voters until a majority, including this node, has given an acceptable answer. The
// callback counts decides whether an answer is acceptable, and an error from it aborts the poll. At
// first, poll asks only as many voters as it needs. It asks the remaining voters after a failure or
// after hedgeAfter.
func (x *Indexer) poll(ctx context.Context, term uint64, hedgeAfter time.Duration, counts func(reply) (bool, error)) error {
	voters := slices.Clone(x.cfg.Voters())
	missing := len(voters)/2 + 1
	others := slices.DeleteFunc(voters, func(v string) bool { return v == x.cfg.Self })
	if len(others) < len(voters) {
		missing--
	}
	x.toVoters.prune(others)
	if missing <= 0 {
		x.roundTrip.Store(0)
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
	var farthest time.Duration
	for open := len(others); missing > 0; {
		if open < missing {
			return noMajority("too many voters are unreachable or behind")
		}
		select {
		case <-ctx.Done():
			return closedError(op)
		case <-timeout.C:
			return noMajority(fmt.Sprintf("a quorum of voters did not respond within %v", roundTimeout))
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
				farthest = max(farthest, x.toVoters.observe(answer))
			} else {
				x.poller.askRest(ctx, r)
			}
		}
	}
	x.roundTrip.Store(int64(farthest))
	return nil
}

// sampleRequest asks the Indexer's loop to poll the voters for their clocks. done is buffered, and
// receives the result.
type sampleRequest struct {
	term uint64
	done chan error
}

// Sample polls all voters, so that a new leader can learn their wall clocks. The node must be the
// leader of term, but need not be serving yet. Sample returns once a majority, including this node,
// has answered with any term, and passes the answers to OnAnswer. It does not confirm the
// leadership, so reads must not rely on it. It returns the same errors as LeaderIndex.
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

// poller polls voters for the current round, with at most one request in flight per voter. If a
// request from an earlier round is still in flight, the poller ignores its answer and polls that
// voter again once the request ends.
type poller struct {
	ask      func(ctx context.Context, voter string, term uint64) (Answer, error)
	onAnswer func(voter string, a Answer)
	timeout  time.Duration
	wg       sync.WaitGroup

	mu       sync.Mutex
	round    *round              // current round, or nil
	inFlight map[string]struct{} // voters with a request in flight
	quick    string              // the last voter that answered before its round of polling ended
}

// round is one poll of the voters. Its channel can buffer one reply per voter, so senders never
// block.
type round struct {
	term    uint64
	voters  []string // excludes this node
	replies chan reply
	all     bool   // poll every voter; guarded by poller.mu
	asked   []bool // asked[i] is set once voters[i] was polled; guarded by poller.mu
}

type reply struct {
	voter string
	Answer
	err  error
	took time.Duration
}

// begin starts the poll r by asking the given number of voters, starting with the voter that last
// answered in time.
func (a *poller) begin(ctx context.Context, r *round, voters int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.round = r
	if i := slices.Index(r.voters, a.quick); i > 0 {
		r.voters[0], r.voters[i] = r.voters[i], r.voters[0]
	}
	for i := range r.voters {
		if voters > 0 && a.askLocked(ctx, r, i) {
			voters--
		}
	}
	r.all = voters > 0
}

// askRest polls all voters that r has not polled yet.
func (a *poller) askRest(ctx context.Context, r *round) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if r.all {
		return
	}
	r.all = true
	for i := range r.voters {
		a.askLocked(ctx, r, i)
	}
}

// end ends the current poll of the voters. Later answers do not count.
func (a *poller) end() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.round = nil
}

// askLocked polls voter i of r, unless that voter has a request in flight or was already polled in
// this round. It reports whether it sent a request.
func (a *poller) askLocked(ctx context.Context, r *round, i int) bool {
	voter := r.voters[i]
	if _, open := a.inFlight[voter]; open || r.asked[i] || ctx.Err() != nil {
		return false
	}
	r.asked[i] = true
	a.inFlight[voter] = struct{}{}
	a.wg.Go(func() {
		reply := a.request(ctx, voter, r.term)
		r.replies <- reply
		a.answered(ctx, r, voter, reply.err == nil)
	})
	return true
}

// request polls a voter once, and passes a valid answer to onAnswer.
func (a *poller) request(ctx context.Context, voter string, term uint64) reply {
	ctx, cancel := context.WithTimeout(ctx, a.timeout)
	defer cancel()
	began := time.Now()
	answer, err := a.ask(ctx, voter, term)
	if err == nil && answer.Node == voter && a.onAnswer != nil {
		a.onAnswer(voter, answer)
	}
	return reply{voter: voter, Answer: answer, err: err, took: time.Since(began)}
}

// answered marks the request to a voter as finished. If a newer poll needs that voter's answer,
// answered sends the voter another request.
func (a *poller) answered(ctx context.Context, of *round, voter string, well bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.inFlight, voter)
	if well && a.round == of {
		a.quick = voter
	}
	if a.round == nil || !a.round.all {
		return
	}
	if i := slices.Index(a.round.voters, voter); i >= 0 {
		a.askLocked(ctx, a.round, i)
	}
}
