// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"crypto/rand"
	"errors"
	"runtime"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client/internal/stepping"
)

const (
	// votingWait is the time for which a request of a voting session waits for messages.
	votingWait = time.Second
	// maxVotingRequests limits the requests of a session that are in flight.
	maxVotingRequests = 2
	// maxVotingBytes is the size after which a request leaves messages for the next one.
	maxVotingBytes = 256 << 10
	// ballotWait is the max time for which a request waits for the answers to the last response's asks.
	ballotWait = 2 * time.Millisecond
	// storedVotesTime is the time for which a client remembers that its cluster has only stored votes.
	storedVotesTime = 5 * time.Second
)

// votingHubs holds the hubs of a client and of the clients that [Client.As] derives from it.
type votingHubs struct {
	mu  sync.Mutex
	all map[hubKey]*votingHub // guarded by mu
	// storedUntil is the time until which voters use stored votes without asking. It is guarded by mu.
	storedUntil time.Time
}

type hubKey struct{ namespace, instance string }

// votingHub connects the voters of one namespace and instance to the leader, through one session at a time. Its
// goroutine runs while it has users.
type votingHub struct {
	client *Client
	// users is guarded by the mutex of votingHubs.
	users   int
	stop    context.CancelFunc
	running sync.WaitGroup

	mu sync.Mutex // guards the fields below, and those of sessions, seats and workers that say so
	// session is nil between two sessions.
	session *votingSession
	seats   map[seatKey]*seat
	workers []*votingWorker
}

// votingSession is one session with the leader; see hawserv1.ExchangeVotesRequest.
type votingSession struct {
	id [16]byte
	// wake has capacity 1, and signals that isDue may have become true.
	wake chan struct{}
	// The hub's mutex guards the fields below. isUrgent is set if outbox has a message that cannot wait.
	// unanswered counts the asks of the last response that lack a ballot.
	outbox     []*hawserv1.VoterMessage
	isUrgent   bool
	unanswered int
}

// joinHub returns the hub for a client's voters. The caller must call leave. The error is
// [stepping.ErrStoredVotes].
func (c *Client) joinHub() (_ *votingHub, leave func(), err error) {
	hubs, key := &c.votingHubs, hubKey{c.cfg.Namespace, c.cfg.Instance}
	hubs.mu.Lock()
	defer hubs.mu.Unlock()
	if time.Now().Before(hubs.storedUntil) {
		return nil, nil, stepping.ErrStoredVotes
	}
	h := hubs.all[key]
	if h == nil {
		ctx, stop := context.WithCancel(context.Background())
		h = &votingHub{client: c, stop: stop, seats: map[seatKey]*seat{}}
		h.running.Go(func() { h.run(ctx) })
		if hubs.all == nil {
			hubs.all = map[hubKey]*votingHub{}
		}
		hubs.all[key] = h
	}
	h.users++
	return h, func() {
		hubs.mu.Lock()
		h.users--
		isLast := h.users == 0
		if isLast {
			delete(hubs.all, key)
		}
		hubs.mu.Unlock()
		if isLast {
			h.stop()
			h.running.Wait()
		}
	}, nil
}

func (h *votingHub) locked(f func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	f()
}

// run keeps a session open until ctx ends.
func (h *votingHub) run(ctx context.Context) {
	for failures := 0; ctx.Err() == nil; failures++ {
		s := &votingSession{wake: make(chan struct{}, 1)}
		_, _ = rand.Read(s.id[:]) // documented never to fail
		h.locked(func() { h.openLocked(s) })
		began := time.Now()
		err := h.exchange(ctx, s)
		if ctx.Err() != nil {
			return
		}
		failure := h.permanent(err)
		h.locked(func() { h.closeLocked(failure) })
		if time.Since(began) > votingWait {
			failures = -1
			continue
		}
		backOff(ctx, failures, maxCallBackoff)
	}
}

// permanent returns the error with which the voters end after a session has ended with err, or nil if another
// session may succeed.
func (h *votingHub) permanent(err error) error {
	if errors.Is(err, hawser.ErrUnimplemented) {
		hubs := &h.client.votingHubs
		hubs.mu.Lock()
		defer hubs.mu.Unlock()
		hubs.storedUntil = time.Now().Add(storedVotesTime)
		return stepping.ErrStoredVotes
	}
	if isRetryable(err) || errors.Is(err, hawser.ErrRequestExpired) {
		return nil
	}
	return err
}

// openLocked begins a session, in which every voter attaches.
func (h *votingHub) openLocked(s *votingSession) {
	h.session = s
	for _, t := range h.seats {
		t.postLocked(seatEvent{session: s})
	}
	for _, w := range h.workers {
		s.sendLocked(attachMessage(seatKey{name: w.prefix}, nil), true)
	}
}

// closeLocked ends the current session. If failure is not nil, it also ends all voters.
func (h *votingHub) closeLocked(failure error) {
	h.session = nil
	for key, t := range h.seats {
		t.postLocked(seatEvent{failure: failure})
		if key.fence == 0 {
			delete(h.seats, key)
		}
	}
	if failure == nil {
		return
	}
	for _, w := range h.workers {
		w.end(failure)
	}
}

// sendLocked adds a message to the next request. It does nothing if the receiver is nil. A message that is not
// urgent causes no request.
func (s *votingSession) sendLocked(m *hawserv1.VoterMessage, isUrgent bool) {
	if s == nil {
		return
	}
	s.outbox = append(s.outbox, m)
	if m.GetBallot() != nil {
		s.unanswered--
	}
	s.isUrgent = s.isUrgent || isUrgent
	if s.isUrgent {
		select {
		case s.wake <- struct{}{}:
		default:
		}
	}
}

// takeLocked returns the messages for the next request.
func (s *votingSession) takeLocked() (messages []*hawserv1.VoterMessage, size int) {
	n := 0
	for ; n < len(s.outbox) && size < maxVotingBytes; n++ {
		size += proto.Size(s.outbox[n])
	}
	messages = s.outbox[:n:n]
	s.outbox = s.outbox[n:]
	s.isUrgent = len(s.outbox) > 0
	return messages, size
}

// votingRequest is a request in flight. resp and err are valid once done is closed.
type votingRequest struct {
	done chan struct{}
	resp *hawserv1.ExchangeVotesResponse
	err  error
}

// exchange makes the requests of a session, until one fails or ctx ends.
func (h *votingHub) exchange(ctx context.Context, s *votingSession) error {
	var requests sync.WaitGroup
	defer requests.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var inFlight []*votingRequest
	for sequence := uint64(1); ; {
		isUrgent := false
		h.locked(func() { isUrgent = s.isUrgent })
		hasRoom := len(inFlight) < maxVotingRequests && sequence > 2 // only the first request opens the session
		if len(inFlight) == 0 || (isUrgent && hasRoom) {
			h.awaitBallots(ctx, s)
			r, send := h.newRequest(ctx, s, sequence)
			requests.Go(send)
			inFlight = append(inFlight, r)
			sequence++
			continue
		}
		select {
		case <-s.wake:
		case <-inFlight[0].done:
			r := inFlight[0]
			if r.err != nil {
				return r.err
			}
			inFlight = slices.Delete(inFlight, 0, 1)
			h.locked(func() { h.deliverLocked(s, r.resp) })
		}
	}
}

// awaitBallots waits briefly until the asks of the last response are answered, so that one request carries all
// their votes.
func (h *votingHub) awaitBallots(ctx context.Context, s *votingSession) {
	runtime.Gosched()
	var timeout <-chan time.Time
	for {
		isComplete := false
		h.locked(func() { isComplete = s.unanswered <= 0 })
		if isComplete {
			return
		}
		if timeout == nil {
			timeout = time.After(ballotWait)
		}
		select {
		case <-s.wake:
		case <-timeout:
			return
		case <-ctx.Done():
			return
		}
	}
}

// newRequest returns the request with the given number, and the function that sends it.
func (h *votingHub) newRequest(ctx context.Context, s *votingSession, sequence uint64) (_ *votingRequest, send func()) {
	cfg := &h.client.cfg
	cl := &call{conn: h.client.conn, op: "vote", key: cfg.Namespace, order: attemptOrder{leader: true}, isPoll: true}
	if sequence > 1 {
		cl.workTime = min(votingWait, cfg.RequestTimeout/2)
	}
	req := &hawserv1.ExchangeVotesRequest{
		Namespace: cfg.Namespace, Instance: cfg.Instance,
		Session: s.id[:], Sequence: sequence, Wait: durationpb.New(cl.workTime),
	}
	h.locked(func() {
		req.Messages, cl.bytes = s.takeLocked()
		s.unanswered = 0
	})
	r := &votingRequest{done: make(chan struct{})}
	return r, func() {
		defer close(r.done)
		r.resp, r.err = hawserv1.NewTransactionsClient(cl).ExchangeVotes(ctx, req)
	}
}

// deliverLocked passes the messages of a response to their voters.
func (h *votingHub) deliverLocked(s *votingSession, resp *hawserv1.ExchangeVotesResponse) {
	for _, m := range resp.GetMessages() {
		key := seatKey{m.GetName(), m.GetFence()}
		if key.fence == 0 && (m.GetReady() != nil || m.GetRefused() != nil) {
			h.answerWorkersLocked(key.name, m.GetRefused())
			continue
		}
		t := h.seats[key]
		if t == nil && key.fence == 0 && m.GetAsk() != nil {
			t = h.startSeatLocked(s, key, m.GetAsk().GetPrefix())
		}
		if t == nil {
			continue
		}
		t.postLocked(seatEvent{message: m, header: resp.GetHeader()})
		if m.GetAsk() != nil {
			s.unanswered++
		}
	}
}

func attachMessage(key seatKey, open []*hawserv1.OpenVote) *hawserv1.VoterMessage {
	return &hawserv1.VoterMessage{Name: key.name, Fence: key.fence, Kind: &hawserv1.VoterMessage_Attach{Attach: &hawserv1.VoterAttach{Open: open}}}
}

func detachMessage(key seatKey) *hawserv1.VoterMessage {
	return &hawserv1.VoterMessage{Name: key.name, Fence: key.fence, Kind: &hawserv1.VoterMessage_Detach{Detach: &hawserv1.VoterDetach{}}}
}

// refusalOf returns the error in the leader's refusal of an attach.
func refusalOf(m *hawserv1.VoterRefused, name string) error {
	return &hawser.Error{Code: hawser.Code(m.GetCode()), Op: "participate", Key: name, Msg: m.GetMessage()} //nolint:gosec // the node sends a Code
}
