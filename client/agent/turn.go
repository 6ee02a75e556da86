// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/internal/deflog"
	"github.com/hawserdb/hawser/client/internal/link"
	"github.com/hawserdb/hawser/client/internal/stepping"
	"github.com/hawserdb/hawser/client/internal/watchdog"
)

// ErrStopping is returned by a wait within a step when Run's context has ended. If the step returns
// it, the step's changes are discarded as after any error, but Run does not fail.
var ErrStopping = errors.New("the agent is being stopped")

// ErrNoMessage is returned by [Turn.Message] under [Serve] if the inbox is empty. A step that returns
// it has succeeded, and its changes are saved.
var ErrNoMessage = errors.New("the inbox is empty")

// Turn gives a step access to the agent. It is valid until the step returns. Only the step's
// goroutine may use it, except that [Turn.Effect], [Turn.Ask], [Turn.Stream] and [Turn.Now] may be
// called concurrently.
type Turn[S any] struct {
	// State is the agent's state, which the step may modify.
	State *S

	logCarrier
	ownership *ownership[S]
	// opts holds additional options for the next save.
	opts []client.SaveOption
	load load
	// open is a save that the running step has made and whose outcome is unknown, or nil.
	open *attempt[S]
	// urgent is true if the state must be saved as soon as the step ends.
	urgent bool
	// misuse records the incorrect use of a Turn method that cannot return an error. The step then
	// fails with this error.
	misuse error
	asking asking
	output output

	// step is the turn as package client sees it.
	step    *stepping.Step
	unsaved unsavedWork
	// hasSucceeded is set once the step has returned a result that will be saved, and hasFailed after any other end.
	hasSucceeded, hasFailed atomic.Bool

	// hasBegun is set once the step has taken a message, saved, or waited for anything but its first message.
	hasBegun bool
	// conflict is the step's first conflict with a commit, or nil. isRejected is set once it has prevented a save.
	conflict   *conflictError
	isRejected bool
	// isRepeat is set if a conflict has ended the previous attempt of the step, under this ownership.
	isRepeat    bool
	record      *attemptRecord
	withholding withholding
}

// newTurn returns the turn of the next step, or of the repeat after a conflict. The caller holds the state lock.
func (t *ownership[S]) newTurn() *Turn[S] {
	turn := &Turn[S]{State: t.state, ownership: t, record: t.nextRecord()}
	turn.logCarrier = deflog.Carry(t.cfg.Logger)
	if t.repeat != nil {
		turn.isRepeat = true
		turn.withholding.left = maxWithheld
		t.repeat = nil
	}
	return turn
}

// forget removes from the turn the save options that the save attempt a has already sent. Options
// that were added after that attempt remain.
func (t *Turn[S]) forget(a *attempt[S]) {
	t.opts, t.load = t.opts[a.carried:], t.load.sub(a.load)
}

// closeOpen clears t.open, which is a save in the middle of the step whose outcome was unknown. If
// that save was executed, closeOpen removes its options from the turn, so that they are not sent
// twice. The caller must first call beginSave, which determines the outcome.
func (t *Turn[S]) closeOpen() {
	if t.open != nil && t.open.executed {
		t.forget(t.open)
	}
	t.open = nil
}

// load counts the messages and payload bytes that a save carries.
type load struct{ consumed, emitted, bytes int }

func (l load) add(m load) load {
	return load{l.consumed + m.consumed, l.emitted + m.emitted, l.bytes + m.bytes}
}

func (l load) sub(m load) load {
	return load{l.consumed - m.consumed, l.emitted - m.emitted, l.bytes - m.bytes}
}

// fits reports whether one save can carry the messages and payload bytes that l counts. The sizes
// of labels and names are not counted.
func (l load) fits() bool {
	return l.consumed <= hawser.MaxConsumed && l.emitted <= hawser.MaxEmitted && l.bytes <= hawser.MaxEmittedBytes/2
}

// Name returns the agent's name, without its namespace.
func (t *Turn[S]) Name() string { return t.ownership.claim.Agent().ID().Name }

// Claim returns the claim under which the step runs, for operations that Turn does not offer. The
// turn does not track saves that are made directly through the claim.
func (t *Turn[S]) Claim() *client.Claim { return t.ownership.claim }

// Version returns the newest version that was restored or saved, or 0 if there is none.
func (t *Turn[S]) Version() uint64 { return t.ownership.claim.Agent().Head() }

// Unreflected returns the effects that were open when the agent was restored, and the effects whose
// outcome the restored version does not reflect.
func (t *Turn[S]) Unreflected() []hawser.Effect { return slices.Clone(t.ownership.effects) }

// Save saves the current state in the middle of the step, and commits the messages that were
// consumed and sent so far, and the streamed chunks. A repeat of the step begins at the top with that
// state, and does not find the step's earlier commits, unless the save has changed nothing and preceded the
// attempt's first message and transaction. After a conflict (see [Turn.Wait]), Save returns an
// error, and the step is repeated even if it ignores that error.
func (t *Turn[S]) Save(ctx context.Context) (hawser.Version, error) {
	if err := t.checkNotWaiting(); err != nil {
		return hawser.Version{}, err
	}
	t.hasBegun = true
	defer t.ownership.tracker.saving()() // a save may take minutes on a slow connection
	v, err := t.ownership.saveNow(ctx, t)
	if err == nil {
		t.Progress(0)
	}
	return v, err
}

// Progress reports that the step is making progress. The step must show progress again within next
// or within the limit (see Config.StepLimit), whichever is longer. Otherwise the agent is moved to
// another instance.
func (t *Turn[S]) Progress(next time.Duration) { t.ownership.tracker.progress(next) }

// Effect runs an external call once across all repetitions of the step, as [client.Agent.Effect]
// describes. The id must be the same in every repetition. Unless the program sets a limit, an
// effect in flight counts as a hang only after 10 minutes or more. A limit announced with
// [Turn.Progress] before the effect applies until the effect ends.
func (t *Turn[S]) Effect(
	ctx context.Context, id string, policy hawser.EffectPolicy, run func(ctx context.Context, key string) ([]byte, error), opts ...client.EffectOption,
) ([]byte, error) {
	tracker := t.ownership.tracker
	result, err := t.ownership.claim.Effect(watchdog.WithTracker(t.step.Context(ctx), tracker), id, policy, t.streamingEffect(id, run), opts...)
	if !tracker.hasEffects() {
		t.Progress(0)
	}
	return result, err
}

// Message waits for the next message in the agent's inbox. The next save consumes the message.
// While Message waits, a transaction may change the state, as with [Turn.Wait]. If that is the step's
// first wait, the step may change the same fields without a conflict, so read the state only afterwards.
// Message returns [ErrStopping] if the agent is being stopped. A step may receive at most
// hawser.MaxConsumed messages.
//
// Under [Serve], Message does not wait. It returns [ErrNoMessage] if the inbox is empty, if the step
// has taken as many messages as one save can consume, or if the message arrived after the wake time,
// whose step comes first.
func (t *Turn[S]) Message(ctx context.Context) (hawser.Message, error) {
	if err := t.checkNotWaiting(); err != nil {
		return hawser.Message{}, err
	}
	m, err := t.ownership.message(ctx, t)
	if err != nil {
		return m, err
	}
	t.hasBegun = true
	t.load.consumed++
	if t.ownership.cfg.Participant.Prepare != nil { // a repeat after a conflict gets this copy
		t.unsaved.take(cloneMessage(m))
	} else {
		t.unsaved.take(hawser.Message{Number: m.Number})
	}
	t.opts = append(t.opts, client.Consume(m.Number))
	return m, nil
}

// Send sends a message to another agent, atomically with the next save. A step may send at most
// hawser.MaxEmitted messages, with a total size of hawser.MaxEmittedBytes. If the other agent has
// not started yet, the save waits for it, and a [Stalled] event names it. Under [Serve],
// the step fails instead. [client.CreateRecipient] creates the other agent. The save also waits
// while that agent's inbox is full; see [Serve].
func (t *Turn[S]) Send(to string, payload []byte, opts ...client.MessageOption) {
	t.load = t.load.add(load{emitted: 1, bytes: len(payload)})
	t.opts = append(t.opts, client.Emit(to, slices.Clone(payload), opts...))
}

// With adds options, such as [client.Label] or [client.EffectDone], to the save that follows this
// step.
func (t *Turn[S]) With(opts ...client.SaveOption) {
	t.opts, t.urgent = append(t.opts, opts...), true
	for _, id := range link.Of(t.ownership.client).EndedEffects(opts) {
		t.step.EndEffect(t.step.Agent, id)
	}
}

// Woke reports whether the agent's wake time caused this step. The save of the step clears that wake
// time. Woke is always false outside of [Serve].
func (t *Turn[S]) Woke() bool { return t.ownership.served != nil && t.ownership.served.isWoken }

// SleepUntil sets the agent's wake time, which is saved with the step. It does not block. The wake
// time replaces an earlier one, and stays set during steps that only handle messages. The zero time
// clears the wake time. Outside of [Serve], SleepUntil makes the step fail.
func (t *Turn[S]) SleepUntil(wake time.Time) {
	if a := t.ownership.served; a != nil {
		a.newWake = &wake
		return
	}
	t.misuse = hawser.Errorf(hawser.CodeInvalid, "step", t.ownership.cfg.Name, "SleepUntil and SleepFor require Serve; use a timer under Run and RunPool")
}

// SleepFor is like [Turn.SleepUntil] for the time d after [Turn.Now]. If d is zero or negative, the agent
// is due again at once.
func (t *Turn[S]) SleepFor(d time.Duration) { t.SleepUntil(t.Now().Add(d)) }

// Now returns the cluster's time in UTC, which wake times and [hawser.Message].SentAt follow. Use it for a
// deadline that the state keeps, because the local clock may be wrong, and ignores a test clock. If
// [Turn.Woke] reports true, the result is not before the wake time. A repeat of the step gets a later time.
//
// Now estimates the time from earlier responses. It makes a request only if the node has a test clock.
func (t *Turn[S]) Now() time.Time {
	c, a := t.ownership.client, t.ownership.served
	now := link.Of(c).Now()
	hasTestClock := link.Of(c).HasTestClock()
	if a != nil {
		now = a.now()
		hasTestClock = a.HasTestClock
	}
	if !hasTestClock {
		return now
	}
	status, err := c.Cluster().Status(t.ownership.ctx)
	if err != nil {
		return now
	}
	return status.MachineTime
}
