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
)

// Ask sends a question to another agent and waits for its answer, for as long as ctx lasts.
// The question is sent once, however often the step is done again, here or by the next owner:
// it then waits on for the same answer. The version that follows the step is saved at once. An
// answer that comes when the step has gone on without it is dropped.
//
// When nobody is there to answer, the error matches hawser.ErrNotFound. A step that returns
// that error, or that of ctx, is done again ([Config].IsTransient). Several may call it at
// once, but not while the step calls another method than Effect. Transactions wait until the
// step is over, unless it asks within [Turn.Wait].
func (t *Turn[S]) Ask(ctx context.Context, agent string, question []byte, opts ...client.MessageOption) (hawser.Message, error) {
	questions, err := t.beginAsking(ctx)
	if err != nil {
		return hawser.Message{}, err
	}
	defer t.endAsking()
	ctx, cancel := context.WithCancelCause(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel(nil)
	watching.Go(func() {
		select {
		case <-t.tenure.stopping:
			cancel(ErrStopping)
		case <-ctx.Done():
		}
	})
	return questions.Ask(ctx, agent, question, opts...)
}

// Answer answers a question that [Turn.Message] has returned, with the next save. A message
// that is no question, or whose asker is gone, is not answered.
func (t *Turn[S]) Answer(question hawser.Message, payload []byte, opts ...client.MessageOption) {
	t.load = t.load.add(load{emitted: 1, bytes: len(payload)})
	t.opts = append(t.opts, client.Answer(question, slices.Clone(payload), opts...))
}

// asking holds the questions of a step.
type asking struct {
	mu sync.Mutex // guards what follows, and is held while the steps before are saved
	// questions are those since the last save; nil for none.
	questions *client.Questions
	waiting   int // how many wait for an answer
}

// beginAsking returns the questions of the step since its last save. A question is recognised by
// the version from which it is asked, so what the steps before have come to is saved first.
func (t *Turn[S]) beginAsking(ctx context.Context) (*client.Questions, error) {
	a := &t.asking
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.questions == nil || t.open != nil || a.questions.Outdated() {
		if err := t.tenure.saveFinished(ctx); err != nil {
			return nil, err
		}
		t.closeOpen()
		if err := t.tenure.saveFirst(ctx); err != nil {
			return nil, err
		}
	}
	if a.questions == nil || a.questions.Outdated() {
		a.questions = t.tenure.claim.Questions()
		t.With(a.questions.Settle())
	}
	if a.waiting++; a.waiting == 1 {
		t.tenure.vitals.pause("an answer")
	}
	return a.questions, nil
}

// saveFirst saves the initial state of an agent that has no version. Such an agent ends with its
// process, and the answers to its questions would be dropped.
func (t *tenure[S]) saveFirst(ctx context.Context) error {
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
	_, err = t.save(ctx, &attempt[S]{state: data, opts: []client.SaveOption{client.ExpectVersion(0)}})
	if errors.Is(err, hawser.ErrConflict) { // a transaction has made the first version meanwhile
		return nil
	}
	return err
}

func (t *Turn[S]) endAsking() {
	a := &t.asking
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.waiting--; a.waiting == 0 {
		t.tenure.vitals.resume()
	}
}
