// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/internal/watchdog"
)

// ErrStopping is what waiting in a step ends with when Run's context has ended. A
// step that returns it is dropped like any other that fails, but is no failure.
var ErrStopping = errors.New("the agent is being stopped")

// Turn is what a step has to do with. It is for the step's goroutine alone, and
// until the step returns; [Turn.Effect] and [Turn.Ask] may be called by several at once.
type Turn[S any] struct {
	// State is the agent's, for the step to change.
	State *S

	tenure *tenure[S]
	// opts is what the next save is to do besides.
	opts []client.SaveOption
	load load
	// open is a save in the middle of the step of which nobody knows what became of it.
	open *attempt[S]
	// urgent: it is to be saved when the step is over.
	urgent bool
	asking asking
}

// forget drops what a save has carried; there may be more by now.
func (t *Turn[S]) forget(a *attempt[S]) {
	t.opts, t.load = t.opts[a.carried:], t.load.less(a.load)
}

// closeOpen notes what became of the open save. It is called by who may save, before which
// that has been found out.
func (t *Turn[S]) closeOpen() {
	if t.open != nil && t.open.executed {
		t.forget(t.open)
	}
	t.open = nil
}

// load is how much of what a save may carry there is.
type load struct{ consumed, emitted, bytes int }

func (l load) add(m load) load {
	return load{l.consumed + m.consumed, l.emitted + m.emitted, l.bytes + m.bytes}
}

func (l load) less(m load) load {
	return load{l.consumed - m.consumed, l.emitted - m.emitted, l.bytes - m.bytes}
}

// fits reports whether one save carries it, labels and names left aside.
func (l load) fits() bool {
	return l.consumed <= hawser.MaxConsumed && l.emitted <= hawser.MaxEmitted && l.bytes <= hawser.MaxEmittedBytes/2
}

// Claim is the ownership under which the step runs, for what the turn has no
// method for. What is saved through it the turn does not know of.
func (t *Turn[S]) Claim() *client.Claim { return t.tenure.claim }

// Version is the newest version that was restored or saved, 0 for none.
func (t *Turn[S]) Version() uint64 { return t.tenure.claim.Agent().Head() }

// Unreflected returns the effects that were open when the agent was restored, and
// those whose end the restored version did not reflect.
func (t *Turn[S]) Unreflected() []hawser.Effect { return slices.Clone(t.tenure.effects) }

// Save saves the state as it is in the middle of the step, with what was consumed
// and sent.
func (t *Turn[S]) Save(ctx context.Context) (hawser.Version, error) {
	if err := t.mayWait(); err != nil {
		return hawser.Version{}, err
	}
	defer t.tenure.vitals.saving()() // on a slow link it may take minutes
	v, err := t.tenure.saveNow(ctx, t)
	if err == nil {
		t.Progress(0)
	}
	return v, err
}

// Progress says that the step gets on, and that the next sign of that may take so long if that
// is longer than the limit (see Config.StepLimit). An agent that is silent for longer is given to
// another instance.
func (t *Turn[S]) Progress(next time.Duration) { t.tenure.vitals.progress(next) }

// Effect runs a call to the world outside once for all repetitions of the step, as
// [client.Agent.Effect] describes. The id is to be the same when the step is done
// again. Unless the program sets a limit, an effect in flight counts as a hang only after 10
// minutes or more. A limit announced with [Turn.Progress] before the effect lasts until its end.
func (t *Turn[S]) Effect(
	ctx context.Context, id string, policy hawser.EffectPolicy, run func(ctx context.Context, key string) ([]byte, error), opts ...client.EffectOption,
) ([]byte, error) {
	vitals := t.tenure.vitals
	result, err := t.tenure.claim.Effect(watchdog.WithTracker(ctx, vitals), id, policy, run, opts...)
	if !vitals.hasEffects() {
		t.Progress(0)
	}
	return result, err
}

// Message waits for the next message of the agent's inbox, which is consumed by the
// next save. While it waits, a transaction may change the state, as with [Turn.Wait]. It ends with
// [ErrStopping] when the agent is being stopped. A step takes at most
// hawser.MaxConsumed messages.
func (t *Turn[S]) Message(ctx context.Context) (hawser.Message, error) {
	if err := t.mayWait(); err != nil {
		return hawser.Message{}, err
	}
	m, err := t.tenure.message(ctx, t)
	if err != nil {
		return m, err
	}
	t.load.consumed++
	t.opts = append(t.opts, client.Consume(m.Number))
	return m, nil
}

// Send sends a message to another agent with the next save: both happen or neither. A
// step sends hawser.MaxEmitted messages at most, of hawser.MaxEmittedBytes together. If the
// other agent has not started yet, the save waits for it, and an event [Stalled] names it.
func (t *Turn[S]) Send(to string, payload []byte, opts ...client.MessageOption) {
	t.load = t.load.add(load{emitted: 1, bytes: len(payload)})
	t.opts = append(t.opts, client.Emit(to, slices.Clone(payload), opts...))
}

// With has the save after this step carry further options, such as [client.Label] or
// [client.EffectDone].
func (t *Turn[S]) With(opts ...client.SaveOption) {
	t.opts, t.urgent = append(t.opts, opts...), true
}
