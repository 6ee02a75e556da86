// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/internal/stepping"
)

// Ask sends a question to another agent and waits for the answer until ctx ends. The question is
// sent only once: if this process or the next owner repeats the step, Ask waits for the same
// answer, and until the same deadline. After Ask has reported a timeout, the next call starts a new one.
// The state is saved immediately after a step that asks. That save withdraws a question without an answer.
// For a long wait, use [Turn.SendQuestion].
//
// If the other agent does not exist, the error matches hawser.ErrNotFound. A step that returns that
// error, or the error of ctx, is retried ([Config].IsTransient).
//
// Under [Serve], a step that waits for an answer does not count against Service.Concurrency.
//
// Ask may be called concurrently with itself and with Effect, but not with other methods of the
// turn. Transactions block until the step ends, unless the step calls Ask within [Turn.Wait]. If an
// agent with Config.Participant asks outside of Wait, Ask logs a warning, once per client.
//
// Each call asks its own question. A repeated step may swap the answers of equal concurrent questions,
// so put an id into each, such as that of the effect to approve.
func (t *Turn[S]) Ask(ctx context.Context, agent string, question []byte, opts ...client.MessageOption) (hawser.Message, error) {
	questions, err := t.beginAsking(ctx)
	if err != nil {
		return hawser.Message{}, err
	}
	defer t.endAsking()
	t.ownership.warnOfBlockedVotes(agent)
	ctx, cancel := context.WithCancelCause(stepping.OnAnswerWait(ctx, t.beginAnswerWait))
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel(nil)
	watching.Go(func() {
		select {
		case <-t.ownership.stopping:
		case <-ctx.Done():
			return
		}
		select {
		case <-t.ownership.interrupted():
			cancel(ErrStopping)
		case <-ctx.Done():
		}
	})
	return questions.Ask(ctx, agent, question, opts...)
}

// beginAnswerWait lets the agent's partners proceed until end is called: the step withholds no vote, and a
// served agent leaves its slot.
func (t *Turn[S]) beginAnswerWait() (end func(), err error) {
	a := t.ownership.served
	if a == nil {
		return t.yield(), nil
	}
	retake, err := a.slots.beginAsking(a)
	if err != nil {
		return nil, err
	}
	endYield := t.yield()
	return func() {
		endYield()
		retake()
	}, nil
}

// Answer answers a question that [Turn.Message] returned. The answer is sent with the next save. The
// answer is dropped if the message is not a question, or if the question was withdrawn.
func (t *Turn[S]) Answer(question hawser.Message, payload []byte, opts ...client.MessageOption) {
	t.load = t.load.add(load{emitted: 1, bytes: len(payload)})
	t.opts = append(t.opts, client.Answer(question, slices.Clone(payload), opts...))
}

// asking tracks the questions that a step has sent to other agents.
type asking struct {
	mu sync.Mutex // guards the fields below, and is held while the results of earlier steps are saved
	// questions holds the questions asked since the last save, or nil.
	questions *client.Questions
	waiting   int // number of calls that wait for an answer
}

// beginAsking returns the questions that the step has asked since its last save. It first saves the
// results of earlier steps, because a question's ID depends on the agent's saved version.
func (t *Turn[S]) beginAsking(ctx context.Context) (*client.Questions, error) {
	a := &t.asking
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.questions == nil || t.open != nil || a.questions.Outdated() {
		if err := t.ownership.saveFinished(ctx); err != nil {
			return nil, err
		}
		t.closeOpen()
		if err := t.ownership.saveFirst(ctx); err != nil {
			return nil, err
		}
	}
	if a.questions == nil || a.questions.Outdated() {
		a.questions = t.ownership.claim.Questions()
		t.With(a.questions.Settle())
	}
	if a.waiting++; a.waiting == 1 {
		t.ownership.tracker.pause("an answer")
	}
	return a.questions, nil
}

// saveFirst saves the initial state of an agent that has no version. Without a version, the agent
// would disappear with its process, along with the answers to its questions and the commits of its step.
func (t *ownership[S]) saveFirst(ctx context.Context) error {
	_, done, err := t.beginSave(ctx)
	if err != nil {
		return err
	}
	defer done()
	if t.claim.Agent().Head() != 0 {
		return nil
	}
	data, err := t.savedState(ctx)
	if err != nil {
		return err
	}
	_, err = t.save(ctx, &attempt[S]{state: data, opts: []client.SaveOption{client.ExpectVersion(0)}, keepsCommits: true})
	if errors.Is(err, hawser.ErrConflict) { // a transaction created the first version concurrently
		return nil
	}
	return err
}

func (t *Turn[S]) endAsking() {
	a := &t.asking
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.waiting--; a.waiting == 0 {
		t.ownership.tracker.resume()
	}
}
