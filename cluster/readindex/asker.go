// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package readindex

import (
	"context"
	"slices"
	"sync"
	"time"
)

// poller polls voters for the current round, with at most one request in flight per voter. If a
// voter still has an older request in flight, it is polled again once that request ends. The older
// answer does not count.
type poller struct {
	ask      func(ctx context.Context, voter string, term uint64) (Answer, error)
	onAnswer func(voter string, a Answer)
	timeout  time.Duration
	wg       sync.WaitGroup

	mu       sync.Mutex
	round    *round              // current round, or nil
	inFlight map[string]struct{} // voters with a request in flight
	quick    string              // last voter that answered within its round
}

// round is one poll of the voters. Its channel can buffer one reply per voter, so senders never
// block.
type round struct {
	term    uint64
	voters  []string // excludes this node
	replies chan reply
	all     bool   // poll every voter; guarded by asker.mu
	asked   []bool // by position in voters; guarded by asker.mu
}

type reply struct {
	voter string
	Answer
	err error
}

// begin makes r the current round and polls the given number of voters, starting with the one that
// last answered in time.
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

// end ends the current round. Later answers do not count.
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
	answer, err := a.ask(ctx, voter, term)
	if err == nil && answer.Node == voter && a.onAnswer != nil {
		a.onAnswer(voter, answer)
	}
	return reply{voter: voter, Answer: answer, err: err}
}

// answered marks a voter's request as finished. If a newer round needs that voter, answered polls
// it again.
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
