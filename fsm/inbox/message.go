// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package inbox

import (
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/table"
)

// SendMessage appends a message to an agent's inbox. A session numbers its messages: a retry of the
// last one changes nothing, an earlier number is rejected with hawser.ErrRequestExpired, and a gap
// with hawser.ErrInvalid. Every inbox therefore holds a session's messages in sequence order.
type SendMessage struct {
	Agent hawser.AgentID
	// ID identifies the message. Its session must be in the recipient's namespace.
	ID         hawser.MessageID
	Labels     map[string]string
	Payload    []byte
	Generation uint64
	// From is set if an agent sends the message outside a save, and names that agent. The message
	// then counts as sent by the agent's newest version. Fence is the token of the sending agent's
	// claim.
	From  string
	Fence uint64
	// Timeout is how long the asker of a question would wait, in nanoseconds. Result.Wait is then the time
	// that it has left. With TimedOut, nothing is sent, and the asker reports that its timeout has ended. Both
	// fields need [table.Level11].
	Timeout  int64
	TimedOut bool
}

// Emission is a message that a save sends.
type Emission struct {
	// Agent is the recipient. It must be in the namespace of the agent that saves.
	Agent   hawser.AgentID
	Labels  map[string]string
	Payload []byte
	// Create makes the message create its recipient if the recipient does not exist. The enclosing
	// save encodes this field; the Fields method of this type does not.
	Create bool
	// Tags are the sorted tags of a recipient that the message creates. They need [table.Level11], and
	// are encoded like Create.
	Tags []string
}

// Fields implements [table.Record].
func (s *SendMessage) Fields(f *table.Fields) {
	f.Agent(&s.Agent)
	f.Raw(s.ID.Session[:])
	f.Uint(&s.ID.Sequence)
	f.Labels(&s.Labels)
	f.Bytes(&s.Payload)
	f.Uint(&s.Generation)
	if f.More(s.FieldLevel() != 0) {
		f.String(&s.From)
		f.Uint(&s.Fence)
		if f.More(s.isTimed()) {
			f.Int63(&s.Timeout)
			f.Bool(&s.TimedOut)
			f.Check(s.isTimed())
		}
		f.Check(s.FieldLevel() != 0)
	}
}

// Traits implements fsm.Treated.
func (s *SendMessage) Traits() table.Traits {
	return table.Traits{Bytes: len(s.Payload), Grows: true, Session: &s.ID.Session, Namespace: s.Agent.Namespace}
}

// FieldLevel returns the feature level of the newest field that is set.
func (s *SendMessage) FieldLevel() uint32 {
	switch {
	case s.isTimed():
		return table.Level11
	case s.From == "" && s.Fence == 0:
		return 0
	}
	return table.Level2
}

func (s *SendMessage) isTimed() bool { return s.Timeout != 0 || s.TimedOut }

// sender is the agent that sends the message.
func (s *SendMessage) sender() hawser.AgentID {
	return hawser.AgentID{Namespace: s.Agent.Namespace, Name: s.From}
}

// digest returns a hash of the message, encoded as an [Emission].
func (s *SendMessage) digest() hawser.Hash {
	return sha256.Sum256(table.Encode(nil, &Emission{Agent: s.Agent, Labels: s.Labels, Payload: s.Payload}))
}

func (s *SendMessage) check() error {
	switch {
	case !table.ValidAgent(s.Agent):
		return table.Invalid("send", "invalid agent name")
	case s.ID.Session.IsZero() || s.ID.Sequence == 0:
		return table.Invalid("send", "the message has no session or no sequence number")
	case s.FieldLevel() != 0 && !table.ValidAgent(s.sender()):
		return table.Invalid("send", "invalid name of the sending agent")
	case s.isTimed() && !s.isQuestion():
		return table.Invalid("send", "only a question has a timeout")
	}
	return checkMessage("send", s.Agent, s.Labels, s.Payload)
}

// checkMessage validates a message. An import stores the text of the error, so never reword it.
func checkMessage(op string, to hawser.AgentID, labels map[string]string, payload []byte) error {
	switch {
	case len(labels) > maxMessageLabel:
		return table.Invalid(op, fmt.Sprintf("the message has %d labels, %d are possible", len(labels), maxMessageLabel))
	case len(payload) > maxMessage:
		return hawser.Errorf(hawser.CodeTooLarge, op, to.String(), "the message has %d bytes, %d are possible", len(payload), maxMessage)
	}
	return nil
}

// Apply sends a message. It checks, in this order: fields, generation, the session, retry,
// sequence, the sender's fence, the agent, and inbox capacity.
func (s *SendMessage) Apply(tx *table.Tx) (table.Result, error) { return s.Send(tx, nil) }

// Send does the work of [SendMessage.Apply]. If the function create is not nil, the recipient need
// not exist. Send then calls create with the name of the sending instance, after all other checks
// have passed. create must either create the recipient or change nothing.
func (s *SendMessage) Send(tx *table.Tx, create func(instance string) (refusal, err error)) (table.Result, error) {
	c := Inboxes{tx}
	if err := s.check(); err != nil {
		return c.Refuse(err)
	}
	if g := s.Generation; g != 0 && g != c.State.Generation {
		return c.Refuse(table.OtherGeneration("send", s.Agent.String(), g, c.State.Generation))
	}
	session, err := c.session(s.Agent.Namespace, s.ID.Session)
	if err != nil {
		return table.Result{}, err
	}
	digest := s.digest()
	if s.TimedOut {
		return c.endTimeout(s, session, digest)
	}
	if refusal, err := c.reconcile(s, session, digest); err != nil || refusal != nil {
		return c.RefuseOr(refusal, err)
	}
	if err := c.resumeWait(s, session, digest); err != nil {
		return table.Result{}, err
	}
	refuse := func(code hawser.Code, format string, args ...any) (table.Result, error) {
		return c.Refuse(hawser.Errorf(code, "send", s.ID.Session.String(), format, args...))
	}
	switch {
	case session == nil:
		return refuse(hawser.CodeRequestExpired, "the session does not exist or has expired; it is unknown whether its message %d was sent", s.ID.Sequence)
	case session.rejects(s, digest):
		return c.Refuse(evictedError(s, session))
	case s.ID.Sequence == session.sequence && digest == session.digest:
		return c.sentBefore(s, session), nil
	case s.ID.Sequence == session.sequence:
		return refuse(hawser.CodeRequestMismatch, "sequence number %d was already used for a different message", s.ID.Sequence)
	case s.ID.Sequence < session.sequence:
		return refuse(hawser.CodeRequestExpired, "the session is at message %d, so it is too late to check message %d", session.sequence, s.ID.Sequence)
	case s.ID.Sequence > session.sequence+1:
		gap := hawser.Errorf(hawser.CodeInvalid, "send", s.ID.Session.String(), "message %d would leave a gap after message %d", s.ID.Sequence, session.sequence)
		return c.Refuse(gap.WithReason(hawser.ReasonSequenceGap))
	case session.ended:
		return refuse(hawser.CodeRefused, "the session is closed")
	}
	version, refusal, err := c.sentFrom(s)
	if err != nil || refusal != nil {
		return c.RefuseOr(refusal, err)
	}
	refusal, err = c.checkDelivery("send", s.Agent, 1, messageSize(s.Labels, s.Payload), create != nil)
	if err == nil && refusal == nil && create != nil {
		refusal, err = create(session.instance)
	}
	if err != nil || refusal != nil {
		return c.RefuseOr(refusal, err)
	}
	c.Revise()
	m := &messageRecord{id: s.ID, instance: session.instance, labels: s.Labels, payload: s.Payload}
	if version != 0 {
		m.from, m.version = s.From, version
	}
	number, err := c.deliver(s.Agent, m)
	if err != nil {
		return table.Result{}, err
	}
	c.startTimeout(s, session)
	c.recordSent(s, session, digest, number)
	return c.sent(s, session), nil
}

// recordSent stores that s is the last message of its session, and has the given number in its inbox.
func (c Inboxes) recordSent(s *SendMessage, session *sessionRecord, digest hawser.Hash, number uint64) {
	session.sequence, session.digest, session.touched = s.ID.Sequence, digest, c.State.Time
	session.agent, session.number, session.revision, session.sent = s.Agent.Name, number, c.State.Revision, c.State.Time
	session.asks = c.State.Level >= table.Level8 && s.expectsAnswer()
	c.putSession(s.Agent.Namespace, s.ID.Session, session)
}

// sentFrom returns the version number of the sending agent, or 0 if no agent sends the message. It
// rejects a fence that is not valid for that agent.
func (c Inboxes) sentFrom(s *SendMessage) (version uint64, refusal, err error) {
	if s.From == "" {
		return 0, nil, nil
	}
	a, err := c.Agent(s.sender())
	if err != nil {
		return 0, nil, err
	}
	_, refusal, err = claim.Claims{Tx: c.Tx}.Authorise("send", a, claim.Authority{Fence: s.Fence})
	return a.Live, refusal, err
}

func (c Inboxes) sent(s *SendMessage, session *sessionRecord) table.Result {
	res := c.Result()
	res.Revision, res.Wait = hawser.Revision(session.revision), c.timeLeft(s, session)
	res.Message = &hawser.Message{
		Agent: s.Agent, Number: session.number, ID: s.ID, Instance: session.instance, SentAt: table.Unix(session.sent), Revision: res.Revision,
	}
	return res
}

func (c Inboxes) sentBefore(s *SendMessage, session *sessionRecord) table.Result {
	res := c.sent(s, session)
	res.Repeated = true
	return res
}

// Fields implements [table.Record].
func (e *Emission) Fields(f *table.Fields) {
	f.Agent(&e.Agent)
	f.Labels(&e.Labels)
	f.Bytes(&e.Payload)
}

// CheckMoves rejects malformed lists of consumed and emitted messages, which no correct node
// proposes.
func CheckMoves(agent hawser.AgentID, consume []uint64, emit []Emission) error {
	if len(consume) > maxConsumed || len(emit) > maxEmitted {
		return table.Invalid("save", fmt.Sprintf("the save consumes %d messages and sends %d, the limits are %d and %d", len(consume), len(emit), maxConsumed, maxEmitted))
	}
	for i, n := range consume {
		if n == 0 || i > 0 && n <= consume[i-1] {
			return table.Invalid("save", "the consumed messages are not in ascending order")
		}
	}
	size := 0
	for _, e := range emit {
		if !table.ValidAgent(e.Agent) || e.Agent.Namespace != agent.Namespace {
			return table.Invalid("save", "a recipient's name is invalid or in another namespace")
		}
		if err := checkMessage("save", e.Agent, e.Labels, e.Payload); err != nil {
			return err
		}
		size += int(messageSize(e.Labels, e.Payload)) + len(e.Agent.Name)
		for _, tag := range e.Tags {
			size += len(tag)
		}
	}
	if size > maxEmittedBytes {
		return hawser.Errorf(hawser.CodeTooLarge, "save", agent.String(), "the save sends %d bytes of messages, the limit is %d", size, maxEmittedBytes)
	}
	return nil
}

// CheckMove checks that an agent can consume and emit the given messages. It fails if a message was
// already consumed, a recipient does not exist, an inbox is full, or a person answers a withdrawn question.
// It returns the emissions for [Inboxes.Move].
func (c Inboxes) CheckMove(agent hawser.AgentID, consume []uint64, emit []Emission) (routed []Emission, refusal, err error) {
	if refusal, err = c.checkConsume(agent, consume); err != nil || refusal != nil {
		return nil, refusal, err
	}
	if routed, refusal, err = c.routeAnswers(agent, consume, emit); err != nil || refusal != nil {
		return nil, refusal, err
	}
	delivered := slices.DeleteFunc(slices.Clone(routed), func(e Emission) bool { return c.isWithdrawal(&e) })
	refusal, err = c.checkEmit(agent, consume, delivered)
	return routed, refusal, err
}

// checkEmit checks that the recipients of a save exist, and have capacity for its messages.
func (c Inboxes) checkEmit(agent hawser.AgentID, consume []uint64, emit []Emission) (refusal, err error) {
	for i := range emit {
		e := &emit[i]
		var count, size uint64
		create := false
		for _, other := range emit[:i+1] {
			if other.Agent == e.Agent {
				count, size = count+1, size+messageSize(other.Labels, other.Payload)
				create = create || other.Create
			}
		}
		if e.Agent == agent { // a message to the saving agent needs no existing recipient, because the save creates the agent
			refusal, err = c.checkOwn(agent, consume, count, size)
		} else {
			refusal, err = c.checkDelivery("emit", e.Agent, count, size, create)
		}
		if err != nil || refusal != nil {
			return refusal, err
		}
	}
	return nil, nil
}

// checkOwn is like checkDelivery for messages that an agent sends to itself. The messages that it
// consumes free capacity for them.
func (c Inboxes) checkOwn(agent hawser.AgentID, consume []uint64, count, size uint64) (refusal, err error) {
	box, err := c.inbox(agent)
	if err != nil {
		return nil, err
	}
	limit := uint64(maxInboxBytes)
	for i := 0; i < len(consume) && box.bytes+size > limit; i++ { // the loop rarely runs, because the messages usually fit anyway
		m, err := c.message(agent, consume[i])
		if err != nil {
			return nil, err
		}
		limit += m.size() // consuming the message frees its size; m is not nil, because checkConsume has verified that it exists
	}
	if box.count+count > maxInbox+uint64(len(consume)) || box.bytes+size > limit {
		return &hawser.Error{Code: hawser.CodeOverloaded, Op: "emit", Key: agent.String(), Reason: hawser.ReasonInboxFull, Msg: "the agent's own inbox is full; consume messages first"}, nil
	}
	return nil, nil
}

// Move removes the messages that a save consumes from the agent's inbox, and delivers the messages
// that [Inboxes.CheckMove] has returned. rec is the version that the save creates.
func (c Inboxes) Move(agent hawser.AgentID, consume []uint64, emit []Emission, rec *table.VersionRecord) error {
	var token uint64
	if rec.Epoch != 0 {
		token = c.Token(rec.Epoch)
	}
	if err := c.consume(agent, consume, token); err != nil {
		return err
	}
	for _, e := range emit {
		m := &messageRecord{from: agent.Name, version: rec.Number, instance: rec.Instance, labels: e.Labels, payload: e.Payload}
		m.id = c.questionID(&e, agent, rec.Number)
		var err error
		if c.isWithdrawal(&e) {
			err = c.withdraw(&e, agent, rec.Number)
		} else {
			_, err = c.deliver(e.Agent, m)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
