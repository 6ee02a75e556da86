// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client/internal/stepping"
	"github.com/hawserdb/hawser/internal/async"
)

const (
	// labelAnswerTo is the label that marks a message as a question. Its value names the agent that
	// waits for the answer.
	labelAnswerTo = hawser.LabelAnswerTo
	// labelAnswers marks an answer. Its value is the id of the question.
	labelAnswers = "hawser.answers"

	// recipientCheckInterval is the interval at which a waiting question checks that its recipient can still
	// answer.
	recipientCheckInterval = 5 * time.Second
	// askerTTL is the TTL of the claim in [Client.Ask]. A caller that is paused for longer loses
	// its answer.
	askerTTL = 30 * time.Second
	// lastReadTimeout limits the read of the inbox that follows the deadline of a question.
	lastReadTimeout = 5 * time.Second
)

// Answer sends the answer to a question ([Client.Ask], [Questions.Ask]) atomically with a save.
// It also answers the question of [EmitQuestion]. Consume the question in the same save. If the message is
// not a question, or the question was withdrawn, the save proceeds and the answer is dropped.
func Answer(question hawser.Message, payload []byte, opts ...MessageOption) SaveOption {
	asker, err := hawser.NewAgentID(question.Agent.Namespace, question.Labels[labelAnswerTo])
	if err != nil || question.ID.IsZero() {
		return saveOption(func(*saveOptions) {})
	}
	var m messageOptions
	for _, opt := range append(slices.Clip(opts), Label(labelAnswers, question.ID.String())) {
		opt.applyMessage(&m)
	}
	return saveOption(func(o *saveOptions) {
		o.emit = append(o.emit, emission{agent: asker.Name, labels: m.labels, payload: payload, answers: true})
	})
}

// Answers returns the id of the question of Ask that m answers, or the zero value if m is no such answer.
// For the question of [EmitQuestion], use hawser.Message.Answers.
func Answers(m hawser.Message) hawser.MessageID {
	id, err := hawser.ParseMessageID(m.Labels[labelAnswers])
	if err != nil {
		return hawser.MessageID{}
	}
	return id
}

// dropAnswers removes the answers to an agent if err shows that the save failed because that agent
// no longer exists. It reports whether it removed any.
func (o *saveOptions) dropAnswers(namespace string, err error) bool {
	refusal, ok := errors.AsType[*hawser.Error](err)
	if !ok || refusal.Code != hawser.CodeNotFound || refusal.Op != "emit" {
		return false
	}
	before := len(o.emit)
	o.emit = slices.DeleteFunc(slices.Clone(o.emit), func(e emission) bool {
		return e.answers && refusal.Key == hawser.AgentID{Namespace: namespace, Name: e.agent}.String()
	})
	return len(o.emit) < before
}

// Questions tracks the questions that an agent asks other agents between two of its saves. Each
// question is sent once. If the process dies and the next owner asks the same question from the
// same version, it waits for the answer to the original question.
//
// Create a Questions with [Claim.Questions] after each save, and pass [Questions.Settle] to the
// next save. Package [agent] does this automatically. A Questions is safe for concurrent use.
//
// [agent]: https://pkg.go.dev/github.com/hawserdb/hawser/client/agent
type Questions struct {
	claim *Claim
	// base is the version number of the agent's last save at the time of the first question.
	base uint64
	// isTemporary is set if the agent ends with its claim, so that no other owner continues a timeout.
	isTemporary bool
	// scanSem is a lock that is held while the inbox is scanned.
	scanSem chan struct{}

	mu sync.Mutex // guards the fields below
	// scanned is true once the inbox has been searched for answers. found holds the answers that
	// the search found. newest is the number of the last answer that the search read.
	scanned bool
	found   map[hawser.MessageID]hawser.Message
	newest  uint64
	// asked numbers the equal questions, identified by their hash, that are in flight or answered.
	asked    stepping.Occurrences[hawser.Hash]
	taken    []uint64
	sessions map[hawser.SessionID]struct{}
}

// Questions returns a tracker for the questions that the agent asks before its next save.
func (c *Claim) Questions() *Questions {
	return &Questions{
		claim: c, base: c.agent.position().lastSave(), scanSem: make(chan struct{}, 1),
		sessions: make(map[hawser.SessionID]struct{}),
	}
}

// Outdated reports whether the agent has been saved since q was created. Versions created by
// transactions do not count.
func (q *Questions) Outdated() bool { return q.base != q.claim.agent.position().lastSave() }

// Ask sends a question to an agent in the same namespace, and waits for the answer until ctx ends,
// even if the recipient changes owners. After an error, asking the same question again resumes the
// wait without resending it. After the deadline of ctx, Ask reads the inbox once more, for up to 5 s,
// so that it returns an answer that arrived in time. Each call asks its own question, even while an equal
// one is in flight.
//
// If an earlier owner was still waiting for the same question, its deadline applies too, so Ask may time out
// before ctx does. Once Ask has reported a timeout, the next call starts a new one. The agent's next save
// withdraws the questions that have no answer.
//
// The error matches hawser.ErrNotFound if no process runs the recipient and it does not exist or
// has finished, and hawser.ErrRefused if an operator has dropped the question. Other errors are
// hawser.ErrOwnershipLost and the error of ctx. A question that was deleted with its recipient is sent
// again. With [CreateRecipient], the question creates a missing recipient, for a worker to serve.
func (q *Questions) Ask(ctx context.Context, agent string, question []byte, opts ...MessageOption) (answer hawser.Message, err error) {
	m, err := q.message(agent, question, opts)
	if err != nil {
		return answer, err
	}
	err = q.claim.Do(ctx, func(ctx context.Context) error {
		answer, err = q.ask(ctx, m)
		return err
	})
	return answer, err
}

// message validates a question and builds its message.
func (q *Questions) message(agent string, payload []byte, opts []MessageOption) (*outgoingMessage, error) {
	var o messageOptions
	for _, opt := range append(slices.Clip(opts), Label(labelAnswerTo, q.claim.agent.id.Name)) {
		opt.applyMessage(&o)
	}
	m, err := o.message(q.claim.agent.id.Namespace, q.claim.client().local(agent), payload)
	if err != nil {
		return nil, err
	}
	if m.to == q.claim.agent.id {
		return nil, &hawser.Error{Code: hawser.CodeInvalid, Op: "ask", Key: m.to.String(), Msg: "an agent cannot ask itself, because it would wait forever"}
	}
	m.from, m.fence = q.claim.agent.id.Name, q.claim.grant.GetToken()
	return m, nil
}

func (q *Questions) ask(ctx context.Context, m *outgoingMessage) (hawser.Message, error) {
	if err := q.scanInbox(ctx); err != nil {
		return hawser.Message{}, unanswered(ctx, m.to, err)
	}
	digest := m.digest()
	q.mu.Lock()
	occurrence := q.asked.Take(digest)
	id, answer, ok := q.findLocked(digest, occurrence)
	q.mu.Unlock()
	if ok {
		return answer, nil
	}
	err := q.claim.client().checkRecipient(ctx, m.to, m.create)
	if err == nil {
		if !q.isTemporary {
			m.timeout.end, _ = ctx.Deadline()
		}
		err = q.claim.client().sendOnce(ctx, m, id.Session)
	}
	if m.timeout.isKept {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, m.timeout.end)
		defer cancel()
	}
	if err == nil {
		answer, err = q.wait(ctx, m, id)
	}
	if errors.Is(err, hawser.ErrRefused) { // end the failed question, so that it can be asked again
		_ = q.claim.client().closeSession(ctx, id.Session, 0) // if this fails, the next attempt ends it
	}
	// The recipient may have answered just before it finished, or just before the deadline.
	if errors.Is(err, hawser.ErrNotFound) || err != nil && errors.Is(context.Cause(ctx), context.DeadlineExceeded) {
		if arrived, ok := q.readAnswer(ctx, id); ok {
			answer, err = arrived, nil
		}
	}
	if err != nil && m.timeout.isKept && !time.Now().Before(m.timeout.end) { // the context may have a cause of its own
		q.claim.client().reportTimedOut(ctx, m, id)
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if err != nil {
		q.asked.Return(digest, occurrence) // the next equal call resumes the wait
		return hawser.Message{}, unanswered(ctx, m.to, err)
	}
	q.takeLocked(answer)
	return answer, nil
}

// scanInbox scans the inbox once, before the first question. It looks for answers to questions that
// a dead process asked, and for late answers to abandoned questions.
func (q *Questions) scanInbox(ctx context.Context) error {
	select {
	case q.scanSem <- struct{}{}:
		defer func() { <-q.scanSem }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	q.mu.Lock()
	scanned := q.scanned
	q.mu.Unlock()
	if scanned {
		return nil
	}
	found, newest := make(map[hawser.MessageID]hawser.Message), uint64(0)
	for m, err := range q.answers(ctx) {
		if err != nil {
			return err
		}
		if newest = m.Number; !Answers(m).IsZero() {
			found[Answers(m)] = m
		}
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.found, q.newest, q.scanned = found, newest, true
	return nil
}

// answers lists the answers in the agent's inbox.
func (q *Questions) answers(ctx context.Context) iter.Seq2[hawser.Message, error] {
	return q.claim.agent.messages(ctx, readOptions{}, messageFilter{onlyAnswers: true})
}

// findLocked returns the id of a question, and its answer if the inbox scan found one. The id is
// deterministic, so any owner that asks the same question from the same version gets the same id.
func (q *Questions) findLocked(digest hawser.Hash, occurrence int) (id hawser.MessageID, answer hawser.Message, ok bool) {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s %d %d", digest, q.base, occurrence))
	id = hawser.MessageID{Session: hawser.SessionID(sum[:len(id.Session)]), Sequence: 1}
	q.sessions[id.Session] = struct{}{}
	if answer, ok = q.found[id]; ok {
		q.takeLocked(answer)
	}
	return id, answer, ok
}

func (q *Questions) takeLocked(answer hawser.Message) {
	delete(q.found, Answers(answer))
	q.taken = append(q.taken, answer.Number)
}

// readAnswer searches the inbox for the answer to a question, although ctx has ended. The answer may
// have arrived while this process was paused or disconnected.
func (q *Questions) readAnswer(ctx context.Context, id hawser.MessageID) (hawser.Message, bool) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastReadTimeout)
	defer cancel()
	for m, err := range q.answers(ctx) {
		if err != nil || Answers(m) == id {
			return m, err == nil
		}
	}
	return hawser.Message{}, false
}

// wait blocks until the answer to a sent question arrives.
func (q *Questions) wait(ctx context.Context, question *outgoingMessage, id hawser.MessageID) (hawser.Message, error) {
	end, err := stepping.BeginAnswerWait(ctx)
	if err != nil {
		return hawser.Message{}, err
	}
	defer end()
	ctx, cancel := context.WithCancelCause(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel(nil)
	watching.Go(func() {
		for async.Sleep(ctx, recipientCheckInterval) {
			if err := q.claim.client().keepAsked(ctx, question, id); err != nil {
				cancel(err)
			}
		}
	})
	for m, err := range q.claim.agent.Inbox(ctx, AfterMessage(q.newest), onlyAnswers) {
		if err != nil && ctx.Err() != nil {
			err = context.Cause(ctx)
		}
		if err != nil || Answers(m) == id {
			return m, err
		}
	}
	return hawser.Message{}, context.Cause(ctx)
}

// Settle makes a save consume the received answers, and any late answers to abandoned questions.
// After that save, the questions are forgotten; create a new Questions for the next ones.
func (q *Questions) Settle() SaveOption { return settlement{q} }

// settlement is the save option that [Questions.Settle] returns. [Agent.Save] applies it after all
// other options.
type settlement struct{ *Questions }

func (settlement) applySave(*saveOptions) {}

// settlements returns the Questions of every [Questions.Settle] option in opts.
func settlements(opts []SaveOption) (all []*Questions) {
	for _, opt := range opts {
		if s, ok := opt.(settlement); ok {
			all = append(all, s.Questions)
		}
	}
	return all
}

// addAnswers appends the message numbers of the received answers, up to the number of messages that
// one save may consume. The next save consumes the remaining answers.
func (q *Questions) addAnswers(to []uint64) []uint64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	numbers := slices.Clone(q.taken)
	for _, late := range q.found {
		numbers = append(numbers, late.Number)
	}
	slices.Sort(numbers[len(q.taken):])
	for _, n := range numbers {
		if len(to) < hawser.MaxConsumed && !slices.Contains(to, n) {
			to = append(to, n)
		}
	}
	return to
}

// closeSessions closes, in the background, the message sessions in which the questions were sent.
func (q *Questions) closeSessions() {
	q.mu.Lock()
	sessions := slices.Collect(maps.Keys(q.sessions))
	clear(q.sessions)
	q.mu.Unlock()
	if len(sessions) == 0 {
		return
	}
	q.claim.client().background(func(ctx context.Context) (err error) {
		for _, session := range sessions {
			err = errors.Join(err, q.claim.client().closeSession(ctx, session, 0))
		}
		return err
	})
}

func (c *Claim) client() *Client { return c.agent.client }

// Ask sends a question to an agent, and waits for the answer until ctx ends. The agent answers with
// [Answer], or with Turn.Answer of package agent. The question is withdrawn when Ask returns, or if this
// process dies. For questions that survive a restart, see [Questions].
//
// The errors are those of [Questions.Ask].
func (c *Client) Ask(ctx context.Context, agent string, question []byte, opts ...MessageOption) (hawser.Message, error) {
	// The answer needs an inbox. Claim a temporary agent that never gets a version.
	own, err := c.Agent("questions/"+hawser.NewSessionID().String()).Claim(ctx, TTL(askerTTL))
	if err != nil {
		return hawser.Message{}, err
	}
	defer c.background(own.Release)
	q := own.Questions()
	q.isTemporary = true
	defer q.closeSessions()
	return q.Ask(ctx, agent, question, opts...)
}

// notRunningError reports that no process runs the recipient. It is transient, because cooperating
// agents do not all start at once.
type notRunningError struct{ error }

func (notRunningError) Transient() bool { return true }
func (e notRunningError) Unwrap() error { return e.error }

// keepAsked sends a question again if its recipient has lost it. It returns an error if the question will
// get no answer.
func (c *Client) keepAsked(ctx context.Context, m *outgoingMessage, id hawser.MessageID) error {
	if err := c.checkRecipient(ctx, m.to, false); err != nil { // a waiting question must not bring back a deleted agent
		return err
	}
	req := m.request(id, 0)
	req.Check = true
	switch _, err := hawserv1.NewMessagesClient(c.read("ask", m.to.String(), readOptions{})).Send(ctx, req); {
	case errors.Is(err, hawser.ErrMessageGone):
		return c.sendOnce(ctx, m, id.Session)
	case errors.Is(err, hawser.ErrRefused):
		return err
	}
	return nil // after any other error, the caller checks again later
}

// checkRecipient returns an error if the agent will never answer a question. That is the case if
// the agent has no owner or waiter, and either does not exist or has finished. checkRecipient
// returns nil if it cannot determine the agent's state, and for a missing agent that the question creates.
func (c *Client) checkRecipient(ctx context.Context, to hawser.AgentID, creates bool) error {
	a := c.Agent(to.Name)
	why := "the agent does not exist, and no process runs it"
	head, err := a.ShowVersion(ctx, 0)
	if creates && errors.Is(err, hawser.ErrNotFound) {
		return nil
	}
	if err == nil {
		why = "the agent has finished, and no process runs it"
	}
	if err == nil && !Finished(head) || err != nil && !errors.Is(err, hawser.ErrNotFound) {
		return nil // the agent may still answer; the caller checks again later
	}
	owner, err := a.Owner(ctx)
	if err != nil || len(owner.Holders) > 0 || owner.Waiting > 0 {
		return nil //nolint:nilerr // ignore the error, because the caller repeats this check later
	}
	return notRunningError{&hawser.Error{Code: hawser.CodeNotFound, Op: "ask", Key: to.String(), Msg: why}}
}

// unanswered returns the error for a question that got no answer.
func unanswered(ctx context.Context, to hawser.AgentID, err error) error {
	cause := context.Cause(ctx)
	switch {
	case errors.Is(cause, context.DeadlineExceeded):
		return &hawser.Error{Code: hawser.CodeDeadline, Op: "ask", Key: to.String(), Msg: "the agent did not answer in time", Err: cause}
	case cause != nil:
		return fmt.Errorf("ask %q: %w", to, cause)
	case errors.Is(err, hawser.ErrNotFound):
		return notRunningError{err}
	}
	return err
}
