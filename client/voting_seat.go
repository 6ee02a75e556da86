// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"slices"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client/internal/stepping"
)

// seatKey identifies a voter in a session. The fence is 0 for an agent without a claim.
type seatKey struct {
	name  string
	fence uint64
}

// seat answers the asks for one agent, in order. It follows these rules:
//
//   - Each vote rests on the state that the open votes would leave.
//   - The agent's state changes only when the leader reports a commit.
//   - No step runs while a vote is open. A round of votes holds the agent until then.
//   - A waiting step ends the round after the transactions that had arrived by the round's first decision.
type seat struct {
	hub   *votingHub
	key   seatKey
	agent *Agent
	voter stepping.MemoryVoter
	// owner is nil for an agent without a claim.
	owner stepping.Owner
	// wake has capacity 1, and signals a new event.
	wake chan struct{}

	// The hub's mutex guards the next fields. cancel ends the work on the ask with the number preparing.
	events    []seatEvent
	preparing uint64
	cancel    context.CancelFunc

	// The remaining fields belong to the goroutine of [seat.run].

	// session is nil between two sessions. header is that of the latest ask.
	session *votingSession
	header  *hawserv1.Header
	asks    []*hawserv1.VoteAsk
	votes   []openVote
	// cutoff is the cluster time of the round's first decision, in the unit of attempts, or 0.
	cutoff uint64
	// committed is the version that the last commit has created.
	committed uint64
	// isReady is set once the asks that precede the first step have arrived.
	isReady bool
}

// seatEvent is a message of the leader, or else a change of the session.
type seatEvent struct {
	message *hawserv1.LeaderMessage
	header  *hawserv1.Header
	// session is the new session, or nil if the session has ended. failure, if not nil, ends the seat.
	session *votingSession
	failure error
}

// Vote votes in memory for a claimed agent, until leave is closed, the claim or ctx ends, or an error occurs.
// leave may be nil. The caller has begun a round, so that the queued transactions precede the first step.
func (runnerLink) Vote(ctx context.Context, leave <-chan struct{}, c *Claim, owner stepping.Owner) error {
	h, leaveHub, err := c.agent.client.joinHub() //nolint:contextcheck // the hub outlives this call
	if err != nil {
		return err
	}
	defer leaveHub()
	var t *seat
	h.locked(func() {
		t = h.newSeatLocked(seatKey{c.agent.id.Name, c.grant.GetToken()}, c.agent, owner)
		t.owner = owner
		t.postLocked(seatEvent{session: h.session})
	})
	defer h.locked(t.removeLocked) // the claim may end before the seat runs
	return c.Do(ctx, func(ctx context.Context) error {
		ctx, endBinding := stepping.Outside(ctx) // a callback is no part of a step, even if a step has started the voter
		defer endBinding()
		err := t.run(ctx, leave)
		if lost := c.Err(); lost != nil {
			return lost
		}
		return err
	})
}

func (h *votingHub) newSeatLocked(key seatKey, agent *Agent, voter stepping.MemoryVoter) *seat {
	t := &seat{hub: h, key: key, agent: agent, voter: voter, wake: make(chan struct{}, 1)}
	h.seats[key] = t
	return t
}

// removeLocked takes the seat out of its hub.
func (t *seat) removeLocked() {
	if t.hub.seats[t.key] != t {
		return
	}
	delete(t.hub.seats, t.key)
	if t.owner != nil {
		t.hub.session.sendLocked(detachMessage(t.key), len(t.asks)+len(t.votes) > 0)
	}
}

func (t *seat) postLocked(e seatEvent) {
	t.events = append(t.events, e)
	t.interruptLocked(e)
	select {
	case t.wake <- struct{}{}:
	default:
	}
}

// interruptLocked cancels the work on an ask if the event ends that ask.
func (t *seat) interruptLocked(e seatEvent) {
	m := e.message
	isVoid := m.GetVoid() != nil && m.GetVoid().GetAsk() <= t.preparing
	if t.cancel != nil && (m == nil || m.GetRefused() != nil || isVoid) {
		t.cancel()
	}
}

// run handles the seat's events, until leave is closed or ctx ends. The seat of an agent without a claim also
// ends when it is idle.
func (t *seat) run(ctx context.Context, leave <-chan struct{}) error {
	defer t.hub.locked(t.removeLocked)
	ctx = context.WithValue(ctx, agentKey{}, t.agent.id)
	for {
		select {
		case <-leave:
			return nil
		default:
		}
		if isIdle, err := t.takeEvents(ctx); isIdle || err != nil {
			return err
		}
		if t.mayVote() {
			t.vote(ctx, leave)
			continue
		}
		if len(t.votes) == 0 && t.isReady {
			t.endRound()
			if len(t.asks) > 0 || t.owner == nil {
				continue
			}
		}
		select {
		case <-t.wake:
		case <-leave:
		case <-ctx.Done():
		}
	}
}

// takeEvents handles all new events. It reports whether the seat has ended because it is idle.
func (t *seat) takeEvents(ctx context.Context) (isIdle bool, err error) {
	var events []seatEvent
	t.hub.locked(func() {
		events, t.events = t.events, nil
		isIdle = t.owner == nil && len(events)+len(t.asks)+len(t.votes) == 0
		if isIdle {
			t.removeLocked()
		}
	})
	if ctx.Err() != nil {
		return false, context.Cause(ctx)
	}
	for _, e := range events {
		if err := t.handle(ctx, e); err != nil {
			return false, err
		}
		if t.cutoff == 0 && (e.message.GetDone() != nil || e.message.GetVoid() != nil) {
			t.cutoff = uint64(max(e.header.GetMachineTime().AsTime().UnixMicro(), 1))
		}
	}
	return isIdle, nil
}

func (t *seat) handle(ctx context.Context, e seatEvent) error {
	switch m := e.message; {
	case e.failure != nil:
		return e.failure
	case m == nil:
		t.changeSession(e.session)
	case m.GetAsk() != nil:
		t.asks = append(t.asks, m.GetAsk())
		t.header = e.header
	case m.GetVoid() != nil:
		first := m.GetVoid().GetAsk()
		t.asks = slices.DeleteFunc(t.asks, func(ask *hawserv1.VoteAsk) bool { return ask.GetAsk() >= first })
		t.votes = slices.DeleteFunc(t.votes, func(v openVote) bool { return v.ask.GetAsk() >= first })
	case m.GetDone() != nil:
		return t.finish(ctx, m.GetDone())
	case m.GetRefused() != nil:
		return refusalOf(m.GetRefused(), t.agent.id.String())
	case m.GetReady() != nil:
		t.isReady = true
		if len(t.votes) == 0 { // otherwise the commit of an open vote may follow
			return t.owner.CheckHead(m.GetReady().GetHead())
		}
	}
	return nil
}

// changeSession drops the asks of the old session, and attaches to the new one, which may be nil. An agent
// without a claim keeps no state, so it need not learn the outcomes of its votes.
func (t *seat) changeSession(s *votingSession) {
	t.session = s
	t.asks = nil
	t.cutoff = 0
	if t.owner == nil {
		t.votes = nil
		return
	}
	open := make([]*hawserv1.OpenVote, len(t.votes))
	for i, v := range t.votes {
		open[i] = &hawserv1.OpenVote{Ask: v.ask.GetAsk(), Txn: v.ask.GetTxn(), Attempt: v.ask.GetAttempt()}
	}
	t.hub.locked(func() { s.sendLocked(attachMessage(t.key, open), true) })
}

// mayVote reports whether the agent can answer an ask now.
func (t *seat) mayVote() bool {
	if len(t.asks) == 0 || (len(t.votes) > 0 && t.votes[len(t.votes)-1].IsLast) {
		return false
	}
	isInRound := t.cutoff == 0 || t.asks[0].GetAttempt() <= t.cutoff
	return isInRound || t.owner == nil || !t.isReady || !t.owner.HasWaitingStep()
}

func (t *seat) endRound() {
	t.cutoff = 0
	if t.owner != nil {
		t.owner.EndRound()
	}
}
