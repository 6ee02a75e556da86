// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package commit

import (
	"context"
	"time"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/fsm/history"
)

const (
	// sessionTimeout is the time without a request after which a session ends. A request also waits at most
	// this long for its predecessor.
	sessionTimeout = 5 * time.Second
	// MaxWait limits the wait of one request.
	MaxWait = 10 * time.Second
	// maxSessions limits the sessions of a term.
	maxSessions = 50_000
	// maxResponseBytes is the size of the payloads after which a response leaves messages for the next one.
	// messageOverhead is added for each message.
	maxResponseBytes = 256 << 10
	messageOverhead  = 128
)

// SessionID identifies a session. It includes the caller, so that no other caller can use the session.
type SessionID struct {
	Namespace, Identity string
	Random              [16]byte
}

// session is the leader's side of one process's requests.
type session struct {
	id SessionID
	// rules identifies the access rules under which the session was opened.
	rules uint64
	// next is the number of the next request, and isBusy is set while that request is executed. turn is
	// closed when next changes. It is nil unless a later request waits.
	next   uint64
	isBusy bool
	turn   chan struct{}
	// waiter gets the next messages, or is nil. lastSeen is the time at which the last request began or ended.
	waiter   chan []*hawserv1.LeaderMessage
	lastSeen time.Time
	outbox   []*hawserv1.LeaderMessage
	isEnded  bool

	// lines holds the lines for which the session votes, and prefixes lists the prefixes that it serves.
	lines    map[*line]struct{}
	prefixes []hawser.AgentID
}

// isSilent reports whether the session has had no request for timeout.
func (s *session) isSilent(now time.Time, timeout time.Duration) bool {
	return s.waiter == nil && !s.isBusy && now.Sub(s.lastSeen) > timeout
}

// respond ends the wait of the session's request, with the messages that fit into a response.
func (s *session) respond(now time.Time) {
	if s.waiter == nil {
		return
	}
	n := 0
	for size := 0; n < len(s.outbox) && size < maxResponseBytes; n++ {
		size += messageOverhead + len(s.outbox[n].GetName()) + len(s.outbox[n].GetAsk().GetPayload())
	}
	s.waiter <- s.outbox[:n:n]
	s.outbox = s.outbox[n:]
	s.waiter = nil
	s.lastSeen = now
}

// passTurn wakes the requests that wait for their predecessor.
func (s *session) passTurn() {
	if s.turn != nil {
		close(s.turn)
		s.turn = nil
	}
}

// errSessionEnded makes a voter open a new session.
var errSessionEnded error = &hawser.Error{
	Code: hawser.CodeRequestExpired, Op: "vote", Msg: "the voting session has ended; open a new session, and attach again",
}

// Request is one request of a session.
type Request struct {
	Session  SessionID
	Sequence uint64
	Wait     time.Duration
	// Rules identifies the current access rules. A session ends when they change, so that its
	// offers are checked again.
	Rules func() uint64
	// Messages validates the request's messages. It is called after the predecessor has been executed.
	Messages func() ([]Message, error)
}

// Exchange executes a request, and waits for the session's next messages. Any error ends the session.
func (c *Coordinator) Exchange(ctx context.Context, r Request) ([]*hawserv1.LeaderMessage, error) {
	t, err := c.current()
	if err != nil {
		return nil, err
	}
	s, err := t.awaitTurn(ctx, r)
	if err != nil {
		return nil, err
	}
	out, err := t.exchange(ctx, s, r)
	if err == nil && s.rules != r.Rules() {
		err = errSessionEnded
	}
	if err != nil {
		_ = t.update(func() { t.end(s) }) // the end of the term ends all sessions
		return nil, err
	}
	return out, nil
}

// awaitTurn returns the session of a request once all earlier requests have been executed.
func (t *term) awaitTurn(ctx context.Context, r Request) (s *session, err error) {
	var timeout <-chan time.Time
	for {
		var turn <-chan struct{}
		if ended := t.update(func() { s, turn, err = t.takeTurn(r) }); ended != nil {
			return nil, ended
		}
		if turn == nil {
			return s, err
		}
		if timeout == nil {
			timeout = time.After(sessionTimeout)
		}
		select {
		case <-turn:
			continue
		case <-timeout:
		case <-ctx.Done():
		}
		_ = t.update(func() { t.end(s) })
		return nil, errSessionEnded
	}
}

// takeTurn begins a request, or returns a channel that is closed when the request should try again.
func (t *term) takeTurn(r Request) (s *session, turn <-chan struct{}, err error) {
	s = t.sessions[r.Session]
	switch {
	case s != nil && (r.Sequence < s.next || (r.Sequence == s.next && s.isBusy) || s.rules != r.Rules()):
		t.end(s)
		return nil, nil, errSessionEnded
	case s == nil && r.Sequence != 1:
		return nil, nil, errSessionEnded
	case s == nil && len(t.sessions) >= maxSessions:
		return nil, nil, hawser.Errorf(hawser.CodeOverloaded, "vote", "", "the leader has reached its limit of %d voting sessions; retry later", maxSessions)
	case s == nil:
		s = &session{id: r.Session, rules: r.Rules(), next: 1, lines: map[*line]struct{}{}}
		t.sessions[r.Session] = s
		if !t.isFollowing {
			t.load()
		}
	case r.Sequence > s.next:
		if s.turn == nil {
			s.turn = make(chan struct{})
		}
		return s, s.turn, nil
	}
	s.isBusy = true
	return s, nil, nil
}

// exchange implements [Coordinator.Exchange] for a request whose turn has come.
func (t *term) exchange(ctx context.Context, s *session, r Request) ([]*hawserv1.LeaderMessage, error) {
	messages, err := r.Messages()
	if err != nil {
		return nil, err
	}
	waiter := make(chan []*hawserv1.LeaderMessage, 1)
	isOpen := false
	if err := t.update(func() { isOpen = t.execute(s, messages, waiter) }); err != nil {
		return nil, err
	}
	if !isOpen {
		return nil, errSessionEnded
	}
	timer := time.NewTimer(min(r.Wait, MaxWait))
	defer timer.Stop()
	select {
	case out, isOpen := <-waiter:
		return received(out, isOpen)
	case <-ctx.Done():
		return nil, errSessionEnded
	case <-timer.C:
	}
	_ = t.update(func() { // the end of the term closes the waiter
		if s.waiter == waiter {
			s.respond(t.now)
		}
	})
	out, isOpen := <-waiter
	return received(out, isOpen)
}

func received(out []*hawserv1.LeaderMessage, isOpen bool) ([]*hawserv1.LeaderMessage, error) {
	if !isOpen {
		return nil, errSessionEnded
	}
	return out, nil
}

// execute passes a request's messages to the scheduler, and makes waiter get the next response. It reports
// whether the session is still open.
func (t *term) execute(s *session, messages []Message, waiter chan []*hawserv1.LeaderMessage) bool {
	if s.isEnded {
		return false
	}
	s.respond(t.now)
	s.waiter = waiter
	s.lastSeen = t.now
	s.next++
	s.isBusy = false
	s.passTurn()
	for _, m := range messages {
		t.receive(s, m)
	}
	if len(s.outbox) > 0 {
		t.mailed = append(t.mailed, s)
	}
	return true
}

// deliver responds to the sessions that have new messages, and removes those that have ended.
func (t *term) deliver() {
	for _, s := range t.mailed {
		if !s.isEnded {
			if len(s.outbox) > 0 {
				s.respond(t.now)
			}
			continue
		}
		delete(t.sessions, s.id)
		s.passTurn()
		if s.waiter != nil {
			close(s.waiter)
			s.waiter = nil
		}
	}
	clear(t.mailed)
	t.mailed = t.mailed[:0]
}

// VoteWith answers an ask with a yes whose state is too large for a message of its session. It reports whether
// the ask already had an answer.
func (c *Coordinator) VoteWith(id SessionID, ask uint64, state *history.Save) (isRepeated bool, err error) {
	t, err := c.current()
	if err != nil {
		return false, err
	}
	isOpen := false
	err = t.update(func() {
		a := t.openAsk(t.sessions[id], state.Agent, ask)
		if isOpen = a != nil; !isOpen {
			return
		}
		if isRepeated = a.vote != nil; !isRepeated {
			t.takeAnswer(a, &hawserv1.Ballot{Kind: hawserv1.BallotKind_BALLOT_KIND_YES, Base: *state.Expect}, state)
		}
	})
	if err == nil && !isOpen {
		err = hawser.Errorf(hawser.CodeRefused, "vote", state.Agent.String(), "the request for this vote has ended")
	}
	return isRepeated, err
}
