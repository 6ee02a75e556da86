// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"crypto/sha256"
	"errors"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// Sender sends messages one at a time, so that they appear in every inbox in the order in which
// they were sent. Create one with [Client.Sender]. It is safe for concurrent use; concurrent calls
// are serialized.
//
// The first message opens a session, in which messages are numbered so that the cluster can detect
// duplicates. A session expires after a day without use, or after an hour at the limit on senders.
// The next message then opens a new one. [Sender.Close] ends the session.
type Sender struct {
	client *Client
	// sem is the sender's lock, which is held during a call. It guards the fields below.
	sem chan struct{}

	session    hawser.SessionID // zero until a session is opened
	generation uint64
	// sequence is the number of the last message that was sent.
	sequence uint64
	// pending is the digest of the last message if it is unknown whether the cluster accepted that
	// message, and zero otherwise. If the cluster did accept it, the message used up the next
	// sequence number.
	pending hawser.Hash
}

// notSent lists the errors which prove that no attempt has sent a message. A sequence number is
// invalid if the cluster was restored from a backup that lacks the message's predecessor.
var notSent = []error{hawser.ErrRequestMismatch, hawser.ErrInvalid}

// Sender returns a new sender. It does not contact the cluster.
func (c *Client) Sender() *Sender { return &Sender{client: c, sem: make(chan struct{}, 1)} }

const (
	// openSessionTimeout limits how long a request to open a session may be retried.
	openSessionTimeout = 30 * time.Second
	// maxSessionOpens limits how many sessions one Send opens.
	maxSessionOpens = 3
)

// Send appends a message to an agent's inbox, and returns the message without its labels and
// payload. When Send returns, the message is durable on a majority of nodes. Send does not retain
// payload.
//
// Errors:
//   - hawser.ErrNotFound if the agent has neither a version nor an owner; see [CreateRecipient]
//   - hawser.ErrOverloaded if its inbox stays full
//   - hawser.ErrTooLarge if payload exceeds hawser.MaxMessage
//   - *hawser.UnknownMessageError if the message may have been sent
//
// After an unknown outcome, sending the same message again does not duplicate it. A different
// message follows the first one if that was sent, and otherwise replaces it. After an error with
// hawser.ReasonSessionEvicted, the same message keeps failing until a different one is sent or the
// session ends.
func (s *Sender) Send(ctx context.Context, agent string, payload []byte, opts ...MessageOption) (hawser.Message, error) {
	var o messageOptions
	for _, opt := range opts {
		opt.applyMessage(&o)
	}
	m, err := o.message(s.client.cfg.Namespace, s.client.local(agent), payload)
	if err != nil {
		return hawser.Message{}, err
	}
	ctx, cancel := s.client.budget(ctx, len(payload))
	defer cancel()
	if o.id != nil {
		return s.client.sendMessage(ctx, m, *o.id, s.client.generation.Load(), !o.first)
	}
	if err := s.lock(ctx, m.to.String()); err != nil {
		return hawser.Message{}, err
	}
	defer func() { <-s.sem }()
	return s.send(ctx, m)
}

func (s *Sender) lock(ctx context.Context, key string) error {
	if err := ctx.Err(); err != nil {
		return notStarted("send", key, err)
	}
	select {
	case s.sem <- struct{}{}:
		return nil
	case <-ctx.Done():
		return notStarted("send", key, ctx.Err())
	}
}

// outgoingMessage is a message that is being sent.
type outgoingMessage struct {
	to      hawser.AgentID
	labels  map[string]string
	payload []byte
	create  bool
	tags    []string
	// from is the sending agent, if any, and fence is the token of its claim.
	from  string
	fence uint64
	// timeout is set for a question. A send may shorten it.
	timeout questionTimeout
}

// message validates a message with these options.
func (o *messageOptions) message(namespace, agent string, payload []byte) (*outgoingMessage, error) {
	to, err := hawser.NewAgentID(namespace, agent)
	if err != nil {
		return nil, err
	}
	if err := wire.CheckMessage("send", to, o.labels, payload); err != nil {
		return nil, err
	}
	tags, err := wire.RecipientTags("send", to, o.create, o.tags)
	if err != nil {
		return nil, err
	}
	return &outgoingMessage{to: to, labels: o.labels, payload: payload, create: o.create, tags: tags}, nil
}

// digest returns a hash that is equal for messages that the cluster considers the same.
func (m *outgoingMessage) digest() hawser.Hash {
	b, _ := proto.MarshalOptions{Deterministic: true}.Marshal(&hawserv1.SendRequest{
		Agent: wire.AgentToProto(m.to), Labels: m.labels, Payload: m.payload,
	}) // fails only for invalid UTF-8, which is rejected anyway
	return sha256.Sum256(b)
}

func (m *outgoingMessage) request(id hawser.MessageID, generation uint64) *hawserv1.SendRequest {
	return &hawserv1.SendRequest{
		Agent: wire.AgentToProto(m.to), Session: id.Session[:], Sequence: id.Sequence, Payload: m.payload, Generation: generation,
		Labels: wire.GuardMessageLabels(m.labels, m.tags), From: m.from, Fence: m.fence, Create: m.create, Tags: m.tags,
		Timeout: m.timeout.proto(),
	}
}

// send sends m as the next message of the session. The caller holds the sender's lock.
func (s *Sender) send(ctx context.Context, m *outgoingMessage) (hawser.Message, error) {
	digest := m.digest()
	for openings := 0; ; {
		if s.session.IsZero() {
			openings++
			if err := s.openSession(ctx); err != nil {
				return hawser.Message{}, err
			}
		}
		repeat := s.pending == digest
		id := hawser.MessageID{Session: s.session, Sequence: s.sequence + 1}
		sent, err := s.client.sendMessage(ctx, m, id, s.generation, repeat)
		switch {
		case err == nil:
			s.sequence, s.pending = id.Sequence, hawser.Hash{}
			return sent, nil
		case errors.Is(err, hawser.ErrRequestMismatch) && s.pending != hawser.Hash{}:
			s.sequence, s.pending = id.Sequence, hawser.Hash{} // the earlier message, whose outcome was unknown, was sent after all
			continue
		case hawser.ReasonOf(err) == hawser.ReasonSessionEvicted:
			s.pending = digest // the caller may retry, which in a new session would deliver m again
		case errors.Is(err, hawser.ErrRequestExpired) || errors.Is(err, hawser.ErrWrongGeneration):
			// The session has ended. Retry in a new session if m was certainly not sent.
			s.session, s.sequence, s.pending = hawser.SessionID{}, 0, hawser.Hash{}
			if !repeat && openings < maxSessionOpens && !errors.Is(err, hawser.ErrOutcomeUnknown) {
				continue
			}
		case errors.Is(err, hawser.ErrOutcomeUnknown):
			s.pending = digest
		}
		return hawser.Message{}, err
	}
}

// openSession opens a session. The caller holds the sender's lock.
func (s *Sender) openSession(ctx context.Context) error {
	c := s.client
	for openings := 0; ; openings++ {
		if openings > 0 || c.clock.now().IsZero() {
			if err := c.syncClock(ctx); err != nil {
				return err
			}
		}
		session, generation := hawser.NewSessionID(), c.generation.Load()
		err := c.openSession(ctx, session, generation)
		switch {
		case err == nil:
			s.session, s.generation, s.sequence, s.pending = session, generation, 0, hawser.Hash{}
			return nil
		case openings < maxSessionOpens && (errors.Is(err, hawser.ErrRequestExpired) || errors.Is(err, hawser.ErrWrongGeneration)):
			continue // the client's clock estimate or generation was stale
		case errors.Is(err, hawser.ErrOutcomeUnknown): // only the opening of the session is in doubt; no message was sent
			return &hawser.Error{Code: hawser.CodeUnavailable, Op: "send", Key: session.String(), Reason: hawser.ReasonOf(err), Msg: "nothing was sent: failed to open a session", Err: errors.New(err.Error())}
		}
		return err
	}
}

// OpenSession opens a session for messages whose ids the caller chooses; see [WithNewMessageID]. It
// is idempotent. The session expires after a day without use.
func (c *Client) OpenSession(ctx context.Context, session hawser.SessionID) error {
	for openings := 0; ; openings++ {
		if openings > 0 || c.clock.now().IsZero() {
			if err := c.syncClock(ctx); err != nil {
				return err
			}
		}
		err := c.openSession(ctx, session, c.generation.Load())
		if openings == maxSessionOpens || !errors.Is(err, hawser.ErrRequestExpired) && !errors.Is(err, hawser.ErrWrongGeneration) {
			return err
		} // retry, because the client's clock estimate or generation may be stale
	}
}

// openSession opens a session for messages. The client must already have an estimate of the cluster
// time.
func (c *Client) openSession(ctx context.Context, session hawser.SessionID, generation uint64) error {
	req := &hawserv1.OpenSessionRequest{
		Namespace: c.cfg.Namespace, Session: session[:], Instance: c.cfg.Instance,
		Deadline: timestamppb.New(c.clock.now().Add(openSessionTimeout)), Generation: generation,
	}
	cl := c.change("open session", session.String())
	cl.throttled = true
	_, err := hawserv1.NewMessagesClient(cl).OpenSession(ctx, req)
	return err
}

// closeSession ends a session. Generation 0 matches any generation.
func (c *Client) closeSession(ctx context.Context, session hawser.SessionID, generation uint64) error {
	req := &hawserv1.CloseSessionRequest{Namespace: c.cfg.Namespace, Session: session[:], Generation: generation}
	_, err := hawserv1.NewMessagesClient(c.change("close session", session.String())).CloseSession(ctx, req)
	return err
}

// sendOnce sends m as the only message of a session, and retries until m is sent or ctx ends.
// Repeating the call, from any process, does not duplicate the message. If the session is already
// closed, the cluster decides whether the message counts as sent.
func (c *Client) sendOnce(ctx context.Context, m *outgoingMessage, session hawser.SessionID) error {
	for attempts := 0; ; attempts++ {
		if attempts > 0 || c.clock.now().IsZero() {
			if err := c.syncClock(ctx); err != nil && !isRetryable(err) {
				return err
			}
		}
		generation := c.generation.Load()
		err := c.openSession(ctx, session, generation)
		if err == nil || errors.Is(err, hawser.ErrRequestExpired) {
			_, err = c.sendMessage(ctx, m, hawser.MessageID{Session: session, Sequence: 1}, generation, false)
		}
		switch {
		case err == nil:
			return nil
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case !isRetryable(err) && !errors.Is(err, hawser.ErrRequestExpired) && !errors.Is(err, hawser.ErrWrongGeneration):
			return err
		}
		sleepJitter(ctx)
	}
}

// sendMessage sends a message under its id.
func (c *Client) sendMessage(
	ctx context.Context, m *outgoingMessage, id hawser.MessageID, generation uint64, repeat bool,
) (hawser.Message, error) {
	req := m.request(id, generation)
	cl := c.change("send", m.to.String())
	cl.repeat, cl.bytes, cl.risk.needs, cl.throttled = repeat, len(m.payload), []hawser.AgentID{m.to}, true
	cl.settledBy = notSent
	resp, err := hawserv1.NewMessagesClient(cl).Send(ctx, req)
	if hawser.ReasonOf(err) == hawser.ReasonSessionEvicted {
		// The outcome is known, and the node's code, refused, would suggest that nothing was sent.
		return hawser.Message{}, &hawser.Error{
			Code: hawser.CodeRequestExpired, Reason: hawser.ReasonSessionEvicted, Op: "send", Key: id.String(),
			Msg: "the idle session was evicted at the limit on senders; the message was delivered earlier, so do not send it again",
		}
	}
	if errors.Is(err, hawser.ErrOutcomeUnknown) {
		err = &hawser.UnknownMessageError{Agent: m.to, ID: id, Err: err}
	}
	if err != nil {
		return hawser.Message{}, err
	}
	m.timeout.shorten(resp.GetTimeout())
	return hawser.Message{
		Agent: m.to, Number: resp.GetNumber(), ID: id, Instance: c.cfg.Instance,
		SentAt: resp.GetSentAt().AsTime(), Revision: hawser.Revision(resp.GetHeader().GetRevision()),
	}, nil
}

// Close ends the session, if one is open. A later Send opens a new session.
func (s *Sender) Close(ctx context.Context) error {
	ctx, cancel := s.client.budget(ctx, 0)
	defer cancel()
	if err := s.lock(ctx, "session"); err != nil {
		return err
	}
	defer func() { <-s.sem }()
	if s.session.IsZero() {
		return nil
	}
	err := s.client.closeSession(ctx, s.session, s.generation)
	if err == nil || errors.Is(err, hawser.ErrWrongGeneration) {
		s.session, s.sequence, s.pending = hawser.SessionID{}, 0, hawser.Hash{}
		return nil
	}
	return err
}

const (
	// maxSenders is the maximum number of messages that [Client.Send] sends concurrently.
	maxSenders = 8
	// maxUnresolved limits how many sessions the pool keeps open so that callers can retry messages
	// with an unknown outcome.
	maxUnresolved = 64
)

// senderPool is a LIFO pool of senders.
type senderPool struct {
	client *Client
	// sem is a semaphore with one token for each sender in use.
	sem chan struct{}

	mu         sync.Mutex
	idle       []*Sender // guarded by mu
	unresolved []*Sender // guarded by mu; oldest first
}

func newSenderPool(c *Client) *senderPool {
	return &senderPool{client: c, sem: make(chan struct{}, maxSenders)}
}

func (s *senderPool) get() *Sender {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.idle) == 0 {
		return s.client.Sender()
	}
	last := len(s.idle) - 1
	sender := s.idle[last]
	s.idle = slices.Delete(s.idle, last, last+1)
	return sender
}

// put returns a sender to the pool. A sender whose last message has an unknown outcome is not
// reused, because it would mistake an identical message from another caller for a retry. Its
// session stays open for a while, so that the message can be retried by id.
func (s *senderPool) put(sender *Sender) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if sender.pending == (hawser.Hash{}) {
		s.idle = append(s.idle, sender)
		return
	}
	if s.unresolved = append(s.unresolved, sender); len(s.unresolved) > maxUnresolved {
		s.client.background(s.unresolved[0].Close)
		s.unresolved = slices.Delete(s.unresolved, 0, 1)
	}
}

// close ends the sessions of the idle senders in the background, so that short-lived processes do
// not leave sessions behind for a day.
func (s *senderPool) close() {
	s.mu.Lock()
	idle := s.idle
	s.idle = nil
	s.mu.Unlock()
	for _, sender := range idle {
		s.client.background(sender.Close)
	}
}

// Send sends one message, like [Sender.Send]. Up to 8 calls run concurrently. Use a [Sender] if the
// order must be guaranteed. After a *hawser.UnknownMessageError, only [WithMessageID] retries the
// message without duplicating it.
func (c *Client) Send(ctx context.Context, agent string, payload []byte, opts ...MessageOption) (hawser.Message, error) {
	select {
	case c.senders.sem <- struct{}{}:
	case <-ctx.Done():
		return hawser.Message{}, notStarted("send", agent, ctx.Err())
	}
	defer func() { <-c.senders.sem }()
	sender := c.senders.get()
	defer c.senders.put(sender)
	return sender.Send(ctx, agent, payload, opts...)
}

// EndSessions ends an identity's message sessions in the client's namespace. It requires the admin
// role. It returns the number of sessions that it ended, even together with an error, but does not
// count those ended by an attempt whose response was lost.
//
// A [Sender] whose session has ended opens a new one, but gets hawser.ErrRefused for up to 90 s if
// its session was younger than 30 s. A message with an unknown outcome can no longer be retried.
func (c *Client) EndSessions(ctx context.Context, identity string) (uint64, error) {
	return c.endSessions(ctx, &hawserv1.EndSessionsRequest{Namespace: c.cfg.Namespace, Identity: identity})
}

// EndAnonymousSessions is [Client.EndSessions] for the sessions that were opened without an identity.
func (c *Client) EndAnonymousSessions(ctx context.Context) (uint64, error) {
	return c.endSessions(ctx, &hawserv1.EndSessionsRequest{Namespace: c.cfg.Namespace, Anonymous: true})
}

func (c *Client) endSessions(ctx context.Context, req *hawserv1.EndSessionsRequest) (ended uint64, err error) {
	for {
		resp, err := hawserv1.NewMessagesClient(c.change("end sessions", req.GetIdentity())).EndSessions(ctx, req)
		if ended += resp.GetEnded(); err != nil || !resp.GetMore() {
			return ended, err
		}
	}
}
