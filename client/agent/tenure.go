// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/internal/stepping"
	"github.com/hawserdb/hawser/client/internal/transient"
	"github.com/hawserdb/hawser/client/internal/watchdog"
	"github.com/hawserdb/hawser/internal/async"
)

// tenure is the time in which this process owns the agent.
type tenure[S any] struct {
	*runner[S]

	claim   *client.Claim
	effects []hawser.Effect
	// quit ends the tenure.
	quit context.CancelCauseFunc
	// stopping is closed when Run's context ends.
	stopping <-chan struct{}
	// turns holds who changes the state: a step, or a transaction.
	turns *floor
	// inbox delivers messages, from the first one that a step waits for.
	inbox  chan delivery
	listen sync.Once
	tasks  sync.WaitGroup
	ctx    context.Context //nolint:containedctx // the ownership, with which its tasks end
	state  *S              // owned by who has the turn
	staged staged[S]       // what the transaction that has the turn makes of it
	saving chan struct{}   // a semaphore of one: saves are in order
	// unsettled is the last save if nobody knows what became of it. It belongs to who holds
	// saving.
	unsettled *attempt[S]
	mu        sync.Mutex
	finished  finished // guarded by mu
	kept      snapshot // of the newest version that was made here, or of a new agent; guarded by mu
	// isAside says that a step waits, so that state may hold changes that no save will. It
	// belongs to who has the turn.
	isAside bool
	// current is the turn of the step that runs, nil for none. It belongs to the goroutine of
	// the steps.
	current *Turn[S]
}

// finished is what the steps up to now have come to and no save holds.
type finished struct {
	state []byte // encoded; nil when all is saved
	opts  []client.SaveOption
	load  load
	steps int
	since time.Time // of the last save
}

type delivery struct {
	message hawser.Message
	err     error
}

// Bounds of the time between two attempts of a save.
const (
	firstPause = 50 * time.Millisecond
	maxPause   = 2 * time.Second
)

// use restores the agent and does its steps, until the ownership ends, a step says
// so, or ctx ends; then all that is finished is saved.
func (r *runner[S]) use(ctx, owned context.Context, claim *client.Claim) error {
	found, err := r.restore(owned, claim)
	if r.isOutage(err) {
		r.rest(ctx, owned, claim, err)
	}
	if err != nil || found.finished {
		return err
	}
	owned, cancel := context.WithCancelCause(owned)
	t := &tenure[S]{
		runner: r, claim: claim, effects: found.effects, stopping: ctx.Done(), turns: newFloor(), inbox: make(chan delivery),
		ctx: owned, quit: cancel, state: found.state, saving: make(chan struct{}, 1), finished: finished{since: time.Now()},
	}
	if found.version == 0 { // Config.New may return another state next time, or the one that the step changes
		t.kept.state, _ = t.encode(found.state) // savedState reports the error
	}
	defer t.tasks.Wait()
	defer cancel(nil)
	t.tasks.Go(func() { t.saveInTime(owned) })
	if r.cfg.Participant.Prepare != nil {
		t.tasks.Go(func() { cancel(t.participate(owned)) })
		defer stepping.Enter(claim.Agent().ID(), t.awaitOwn)()
	}
	if err = t.steps(ctx, owned); err != nil {
		if owned.Err() != nil {
			return errors.Join(context.Cause(owned), err)
		}
		if r.isOutage(err) {
			err = t.stall(ctx, owned, err)
		}
		return err
	}
	last, done := outlast(owned, ctx, releaseTime)
	defer done()
	return t.saveFinished(last)
}

// outlast returns a context that ends with parent, or some time after other has ended.
func outlast(parent, other context.Context, by time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(parent)
	stop := context.AfterFunc(other, func() {
		if async.Sleep(ctx, by) {
			cancel()
		}
	})
	return ctx, func() {
		stop()
		cancel()
	}
}

// steps does steps until one says that it was the last, or ctx ends; what they have
// come to may not all be saved.
func (t *tenure[S]) steps(ctx, owned context.Context) error {
	for ctx.Err() == nil {
		done, err := t.doStep(ctx, owned)
		switch {
		case err != nil && ctx.Err() != nil && owned.Err() == nil:
			return nil // it was cut short
		case done || err != nil:
			return err
		}
	}
	return nil
}

// doStep does one step, and saves what it comes to if that is due.
func (t *tenure[S]) doStep(ctx, owned context.Context) (done bool, err error) {
	if err := t.turns.take(owned, ctx.Done(), stepper); err != nil {
		return false, err
	}
	isSound := false
	defer func() {
		if isSound { // else a transaction would go on with a state that is finished, or half done
			t.turns.give(stepper)
		}
	}()
	turn := &Turn[S]{State: t.state, tenure: t}
	working, cancel := outlast(owned, ctx, t.cfg.Grace)
	defer cancel()
	t.vitals.beginStep()
	t.current = turn
	err = t.step(watchdog.WithTracker(working, t.vitals), turn)
	t.current = nil
	done = isDone(err)
	t.vitals.endStep(err == nil || done)
	if err != nil && !done {
		err = &StepError{Agent: t.cfg.Name, Err: err}
		if t.isOutage(err) && ctx.Err() == nil && owned.Err() == nil {
			unsaved := t.recover(owned)
			if isSound = unsaved == nil; !isSound {
				err = unsaved
			}
		}
		return false, err
	}
	if err := t.settle(working, turn); err != nil {
		return false, err
	}
	t.state = turn.State
	if !t.carried().add(turn.load).fits() { // one save does not carry both
		if err := t.saveFinished(working); err != nil {
			return false, err
		}
	}
	due, err := t.finish(turn, done)
	if err == nil && due && !done {
		err = t.saveFinished(working)
	}
	isSound = err == nil && !done
	return done, err
}

// finish notes what a step has come to, and reports whether it is to be saved now. The
// version of the last step says that it was.
func (t *tenure[S]) finish(turn *Turn[S], last bool) (due bool, err error) {
	data, err := t.encode(turn.State)
	if err != nil {
		return false, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	f := &t.finished
	f.state, f.opts, f.load, f.steps = data, append(f.opts, turn.opts...), f.load.add(turn.load), f.steps+1
	if last {
		f.opts = append(f.opts, client.Finish())
	}
	return turn.urgent || f.steps >= t.cfg.Every || time.Since(f.since) >= t.cfg.Interval, nil
}

// carried is what the next save carries by now.
func (t *tenure[S]) carried() load {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.finished.load
}

// encode returns bytes that stay as they are when a step changes the state.
func (t *tenure[S]) encode(state *S) ([]byte, error) {
	data, err := t.cfg.Codec.Encode(state)
	if err != nil {
		return nil, fmt.Errorf("agent %q: encode the state: %w", t.cfg.Name, err)
	}
	if t.cfg.Codec != JSON { // another codec may return bytes of the state itself
		data = slices.Clone(data)
	}
	return data, nil
}

// saveInTime saves what is finished when it has waited for the interval. When that
// cannot succeed because the agent is lost, or has another state than is known here, it
// ends the tenure. Other failures it tells, and tries again later each time: what they
// come to is the next step's to report.
func (t *tenure[S]) saveInTime(ctx context.Context) {
	for pause := firstPause; ; {
		t.mu.Lock()
		wait := time.Until(t.finished.since.Add(t.cfg.Interval))
		t.mu.Unlock()
		if !async.Sleep(ctx, max(wait, pause)) {
			return
		}
		if wait > pause {
			continue // there may have been a save meanwhile
		}
		err := t.saveFinished(ctx)
		switch {
		case ctx.Err() != nil:
			return
		case err == nil:
			pause = firstPause
		case transient.Lost(err):
			t.quit(err)
			return
		default:
			t.tell(Event{Kind: SaveFailed, Err: err})
			pause = min(2*pause, max(t.cfg.Interval, firstPause))
		}
	}
}

// attempt is one save: the same state and options, however often it is sent.
type attempt[S any] struct {
	finished finished
	state    []byte
	opts     []client.SaveOption
	// carried is how many of them are of the turn in whose step it is, load what they
	// take.
	carried int
	load    load
	// unknown: it was sent, and nobody knows what became of it. executed: it is saved.
	unknown, executed bool
}

// saveFinished saves what steps have come to, if there is anything new.
func (t *tenure[S]) saveFinished(ctx context.Context) error {
	f, done, err := t.beginSave(ctx)
	if err != nil {
		return err
	}
	defer done()
	if f.state == nil {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.finished.since = time.Now()
		return nil
	}
	_, err = t.save(ctx, &attempt[S]{finished: f, state: f.state, opts: f.opts})
	return err
}

// saveNow saves the state of a turn in the middle of its step.
func (t *tenure[S]) saveNow(ctx context.Context, turn *Turn[S]) (hawser.Version, error) {
	data, err := t.encode(turn.State)
	if err != nil {
		return hawser.Version{}, err
	}
	f, done, err := t.beginSave(ctx)
	if err != nil {
		return hawser.Version{}, err
	}
	defer done()
	turn.closeOpen()
	a := &attempt[S]{finished: f, state: data, opts: slices.Concat(f.opts, turn.opts), carried: len(turn.opts), load: turn.load}
	v, err := t.save(ctx, a)
	if t.unsettled == a {
		turn.open = a
	}
	if err == nil {
		turn.forget(a)
		turn.urgent = false
	}
	return v, err
}

// settle finds out what became of a save in the middle of a step, if that is not known:
// what it has carried is not to be in another one.
func (t *tenure[S]) settle(ctx context.Context, turn *Turn[S]) error {
	if turn.open == nil {
		return nil
	}
	_, done, err := t.beginSave(ctx)
	if err != nil {
		return err
	}
	defer done()
	turn.closeOpen()
	return nil
}

// beginSave waits for other saves, finds out what became of the last one if that is not
// known, and returns what is finished by then.
func (t *tenure[S]) beginSave(ctx context.Context) (f finished, done func(), err error) {
	select {
	case t.saving <- struct{}{}:
	case <-ctx.Done():
		return f, nil, context.Cause(ctx)
	}
	if t.unsettled != nil { // what it consumes is not to be consumed again
		if _, err := t.save(ctx, t.unsettled); err != nil {
			<-t.saving
			return f, nil, err
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.finished, func() { <-t.saving }, nil
}

// save saves until it is done, is known to fail for good, or ctx ends. One of which
// nobody knows what became of it then is to be repeated before there is another one. A save
// that sends to an agent that does not exist waits for that agent, until Run is stopped.
func (t *tenure[S]) save(ctx context.Context, a *attempt[S]) (hawser.Version, error) {
	t.unsettled = nil
	defer t.vitals.endSave()
	common := []client.SaveOption{client.Schema(t.cfg.Schema), client.ContentType(t.cfg.Codec.ContentType())}
	for pause := firstPause; ; pause = min(2*pause, maxPause) {
		v, err := t.claim.Save(ctx, a.state, slices.Concat(a.opts, common)...)
		if err == nil {
			a.executed = true
			t.keep(v.Number, a.state)
			t.saved(a.finished, v)
			return v, nil
		}
		isAbsent := transient.Absent(err) && t.cfg.IsTransient(err) && !isClosed(t.stopping)
		if unknown, ok := errors.AsType[*hawser.UnknownOutcomeError](err); ok {
			// The same save again: another one would consume and send once more.
			a.opts, a.unknown = append(slices.Clip(a.opts), client.WithRequestID(unknown.RequestID)), true
		} else if !isAbsent && !transient.Is(err) {
			if a.unknown && ctx.Err() != nil {
				t.unsettled = a
			}
			return v, err
		}
		if !isAbsent {
			t.tell(Event{Kind: SaveFailed, Err: err})
		} else if t.vitals.holdUp(err) {
			t.tell(Event{Kind: Stalled, Err: err})
		}
		if !async.Sleep(ctx, pause/2+rand.N(pause)) {
			if a.unknown {
				t.unsettled = a
			}
			return v, errors.Join(context.Cause(ctx), err)
		}
	}
}

// saved notes that f is, beside which more may have been finished meanwhile.
func (t *tenure[S]) saved(f finished, v hawser.Version) {
	t.mu.Lock()
	now := &t.finished
	now.since = time.Now()
	now.opts, now.steps = now.opts[len(f.opts):], now.steps-f.steps
	now.load = now.load.less(f.load)
	if now.steps == 0 {
		now.state = nil
	}
	t.mu.Unlock()
	if f.steps > 0 {
		t.vitals.adjust((*habit).stepSaved)
	}
	t.tell(Event{Kind: Saved, Version: v.Number})
}

// message returns the next one of the inbox. Others may change the state meanwhile.
func (t *tenure[S]) message(ctx context.Context, turn *Turn[S]) (hawser.Message, error) {
	t.listen.Do(func() { t.tasks.Go(t.deliver) })
	select {
	case d := <-t.inbox:
		return d.message, d.err
	default:
	}
	var d delivery
	var err error
	gone := t.stepAside(turn, func() {
		t.vitals.pause("a message")
		defer t.vitals.resume()
		d, err = t.delivery(ctx)
	})
	return d.message, errors.Join(err, gone, d.err)
}

func (t *tenure[S]) delivery(ctx context.Context) (delivery, error) {
	select {
	case d := <-t.inbox:
		return d, nil
	case <-t.stopping:
		return delivery{}, ErrStopping
	case <-ctx.Done():
		return delivery{}, context.Cause(ctx)
	}
}

// deliver has the inbox delivered, one message at a time, until the ownership ends.
func (t *tenure[S]) deliver() {
	for m, err := range t.claim.Agent().Inbox(t.ctx) {
		if !client.Answers(m).IsZero() {
			continue // Ask takes it, or drops it
		}
		select {
		case t.inbox <- delivery{m, err}:
		case <-t.ctx.Done():
			return
		}
	}
}
