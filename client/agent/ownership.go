// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/internal/graft"
	"github.com/hawserdb/hawser/client/internal/unknown"
	"github.com/hawserdb/hawser/client/internal/watchdog"
	"github.com/hawserdb/hawser/internal/async"
)

// ownership holds the state of one period in which this process owns the agent.
type ownership[S any] struct {
	*runner[S]

	claim   *client.Claim
	effects []hawser.Effect
	// quit cancels the context under which this process owns and runs the agent.
	quit context.CancelCauseFunc
	// stopping is closed when Run's context ends.
	stopping <-chan struct{}
	// leaving is closed when a served agent must begin no further vote. It is nil outside of [Serve].
	leaving <-chan struct{}
	// lock is held by the step or the transaction that may change the state.
	lock *stateLock
	// voteWait tracks the transaction that waits for the lock of a served agent.
	voteWait voteWait
	// inbox delivers messages. Delivery starts when a step first waits for a message.
	inbox  chan delivery
	listen sync.Once
	tasks  sync.WaitGroup
	ctx    context.Context //nolint:containedctx // is canceled when this process stops owning the agent, which stops the goroutines in tasks
	state  *S              // guarded by lock
	// unknown holds the stored fields that the type of state lacks; guarded by lock.
	unknown *unknown.Fields
	// overlap tracks the commits during the waits of the running step; guarded by lock.
	overlap graft.Overlap
	// staged holds the changes of the undecided yes vote, or is nil. Only the participant's goroutine
	// accesses staged and round.
	staged *staged[S]
	round  round
	saving chan struct{} // a semaphore of size one that serializes saves
	// unsettled is the last save if the outcome of that save is unknown, and otherwise nil. The
	// saving semaphore guards the field.
	unsettled *attempt[S]
	// refusedAfterStop is when a served save first met a full inbox after stopping was closed. The saving
	// semaphore guards the field.
	refusedAfterStop time.Time
	mu               sync.Mutex
	pending          pendingSave // guarded by mu
	kept             snapshot    // the newest version that this process created, or the initial state of a new agent; guarded by mu
	// stream is the writer of the output stream once a step has streamed; guarded by mu.
	stream *client.StreamWriter
	// stepWaiting is true while a step is in a wait. The state may then contain unsaved changes.
	// Holding the lock field is required to access stepWaiting.
	stepWaiting bool
	// repeat is set from a conflict until the step's next attempt. returned holds the messages that this attempt
	// must get again. Only the step goroutine accesses both.
	repeat   *repeat
	returned []hawser.Message
	// record belongs to the step that has begun and not succeeded, or is nil. Only the step goroutine accesses it.
	record *attemptRecord
	// startVersion is the version that was restored.
	startVersion uint64
	// savedHash is the hash of the state that was last restored or saved. The saving semaphore guards it.
	savedHash hawser.Hash
}

type delivery struct {
	message hawser.Message
	err     error
}

// The minimum and maximum pause between attempts of a save.
const (
	firstPause = 50 * time.Millisecond
	maxPause   = 2 * time.Second
)

// restoreAndRun restores the agent and runs its steps until the ownership ends, a step ends the
// run, or ctx ends. Unless it fails, it then saves all completed steps.
func (r *runner[S]) restoreAndRun(ctx, owned context.Context, claim *client.Claim) error {
	found, err := r.restore(owned, claim)
	if r.isOutage(err) {
		r.backoff(ctx, owned, claim, err)
	}
	if err != nil || found.finished {
		return err
	}
	owned, cancel := context.WithCancelCause(owned)
	t := &ownership[S]{
		runner: r, claim: claim, effects: found.effects, stopping: ctx.Done(), lock: newStateLock(), inbox: make(chan delivery),
		ctx: owned, quit: cancel, state: found.state, unknown: found.unknown,
		saving: make(chan struct{}, 1), pending: pendingSave{since: time.Now()},
		startVersion: found.version, savedHash: found.hash, voteWait: voteWait{began: make(chan struct{}, 1)},
	}
	if found.isNew { // encode the initial state now: the step may modify it, and Config.New may not return the same state again
		t.kept.version = found.version
		t.kept.state, _ = t.encode(found.state, nil) // if encoding fails, savedState reports the error later
	}
	defer t.closeStream()
	defer t.tasks.Wait()
	defer cancel(nil)
	if r.served == nil { // under Serve, every step is saved at once, so no periodic save is needed
		t.tasks.Go(func() { t.savePeriodically(owned) })
	}
	if r.cfg.Participant.Prepare != nil {
		if err := t.lock.acquire(owned, nil, votesHolder); err != nil { // queued transactions precede the first step too
			return err
		}
		if r.served != nil {
			return t.serveWithVotes(ctx, owned, found.version)
		}
		t.tasks.Go(func() { cancel(t.vote(owned, t, t.prepare)) })
	}
	return t.runSteps(ctx, owned, found.version)
}

// runSteps runs the steps from a restored version, and saves them.
func (t *ownership[S]) runSteps(ctx, owned context.Context, version uint64) error {
	t.commits.resume(t.claim, version)
	defer t.suspendRecord()
	if err := t.steps(ctx, owned); err != nil {
		if errors.Is(context.Cause(owned), ErrStopping) && !t.hasUnsaved() {
			return nil
		}
		if owned.Err() != nil {
			return joinCause(context.Cause(owned), err)
		}
		if t.isOutage(err) {
			err = t.stall(ctx, owned, err)
		}
		return err
	}
	last, done := outlast(owned, ctx, releaseTimeout, func() {})
	defer done()
	return t.saveFinished(last)
}

// halting returns the context whose end begins Config.Grace. That is ctx, except in a pool: the move of an
// agent ends ctx, but lets the step finish.
func (r *runner[S]) halting(ctx context.Context) context.Context {
	if r.pooled != nil {
		return r.pooled.halting
	}
	return ctx
}

// interrupted returns a channel that is closed when the step must give up a wait for an answer or for a
// transaction. Call it after t.stopping is closed.
func (t *ownership[S]) interrupted() <-chan struct{} {
	if t.pooled != nil && t.pooled.finishesStep.Load() {
		return t.pooled.halting.Done()
	}
	return t.stopping
}

// warnOfCut logs that the grace period has ended, unless the step has already returned.
func (t *ownership[S]) warnOfCut() {
	if t.tracker.isInStep() {
		t.cfg.Logger.Warn("agent: a step is cut, and the next owner repeats it; raise Config.Grace to let such steps finish",
			"agent", t.cfg.Name, "grace", t.cfg.Grace)
	}
}

// outlast returns a context that is canceled as soon as parent is done, or when the duration by has
// elapsed after other is done. In the second case it first calls onTimeout.
func outlast(parent, other context.Context, by time.Duration, onTimeout func()) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(parent)
	stop := context.AfterFunc(other, func() {
		if async.Sleep(ctx, by) {
			onTimeout()
			cancel()
		}
	})
	return ctx, func() {
		stop()
		cancel()
	}
}

// steps runs the agent's steps until a step returns Done, ctx ends, or a served agent has no more
// work. The results of the last steps may still be unsaved when the method returns.
func (t *ownership[S]) steps(ctx, owned context.Context) error {
	for ctx.Err() == nil {
		if t.served != nil && t.repeat == nil {
			if hasWork, err := t.served.hasWork(owned); !hasWork {
				return err
			}
		}
		done, err := t.doStep(ctx, owned)
		switch {
		case err != nil && ctx.Err() != nil && owned.Err() == nil:
			return nil // stopping Run interrupted the step, which is not a failure
		case done || err != nil:
			return err
		case t.repeat != nil:
			t.awaitRepeat(ctx, owned)
		default:
			t.commits.saved()
		}
	}
	return nil
}

// doStep runs one step, and saves the result if a save is due. After a conflict it sets t.repeat instead.
func (t *ownership[S]) doStep(ctx, owned context.Context) (done bool, err error) {
	if err := t.awaitRound(owned); err != nil {
		return false, err
	}
	t.overlap = graft.Overlap{}
	unlock := false
	defer func() {
		if unlock { // if unlock is false, the lock stays held, so that no transaction sees the state of a finished agent or a half-modified state
			t.lock.release(stepHolder)
		}
	}()
	turn := t.newTurn()
	working, cancel := outlast(owned, t.halting(ctx), t.cfg.Grace, t.warnOfCut)
	defer cancel()
	t.tracker.beginStep()
	err = turn.run(watchdog.WithTracker(working, t.tracker))
	if turn.misuse != nil && (err == nil || isDone(err)) {
		err = turn.misuse
	}
	if turn.mustRepeat(err) {
		turn.hasFailed.Store(true)
		t.tracker.endStep(false)
		defer turn.resetStream(owned)
		err = t.rewind(working, turn)
		unlock = err == nil
		return false, err
	}
	err = turn.commitStream(working, err)
	done = isDone(err)
	t.tracker.endStep(err == nil || done)
	if err != nil && !done {
		turn.hasFailed.Store(true)
		defer turn.resetStream(owned) // runs after recover, which may complete a save that commits the chunks
		err = t.stepFailure(working, err)
		isRunning := ctx.Err() == nil && owned.Err() == nil
		if isRunning && isPermanent(err) && !t.isOutage(err) {
			t.warnOfSkipped()
		}
		if isRunning && t.isOutage(err) {
			unsaved := t.recover(owned)
			unlock = unsaved == nil
			if unsaved != nil {
				err = unsaved
			}
		}
		return false, err
	}
	turn.hasSucceeded.Store(true)
	turn.warnOfDroppedChange(working)
	t.endRecord()
	t.warnOfSkipped()
	if err := t.settle(working, turn); err != nil {
		return false, err
	}
	t.state = turn.State
	if !t.carried().add(turn.load).fits() { // the messages of this step and of the earlier unsaved steps do not fit into one save, so save the earlier steps first
		if err := t.saveFinished(working); err != nil {
			return false, err
		}
	}
	due, err := t.finish(turn, done)
	if err == nil && due && !done {
		err = t.saveFinished(working)
	}
	unlock = err == nil && !done
	return done, err
}

// finish records the result of a step, and reports whether a save is due. If last is true, the next
// version marks the agent as finished.
func (t *ownership[S]) finish(turn *Turn[S], last bool) (due bool, err error) {
	defer t.awaitCPU(t.expectedSize()).Leave()
	data, fields, err := t.encodeForNext(turn.State, t.unknown)
	if err != nil {
		return false, err
	}
	t.unknown = fields
	t.mu.Lock()
	defer t.mu.Unlock()
	f := &t.pending
	f.state, f.opts, f.load, f.steps = data, slices.Concat(f.opts, t.served.saveOptions(false), turn.opts), f.load.add(turn.load), f.steps+1
	if last {
		f.opts = append(f.opts, client.Finish())
	}
	return turn.urgent || f.steps >= t.cfg.Every || time.Since(f.since) >= t.cfg.Interval, nil
}

// message returns the next message of the inbox. Transactions may change the state while it waits.
func (t *ownership[S]) message(ctx context.Context, turn *Turn[S]) (hawser.Message, error) {
	if t.served != nil {
		if turn.load.consumed >= hawser.MaxConsumed {
			return hawser.Message{}, ErrNoMessage // the next step gets the remaining messages
		}
		return t.served.message(ctx)
	}
	if len(t.returned) > 0 {
		m := t.returned[0]
		t.returned = t.returned[1:]
		return m, nil
	}
	t.listen.Do(func() { t.tasks.Go(t.deliver) })
	select {
	case d := <-t.inbox:
		return d.message, d.err
	default:
	}
	var d delivery
	var err error
	defer turn.yield()()
	lost := t.waitUnlocked(turn, !turn.hasBegun, func() {
		t.tracker.pause("a message")
		defer t.tracker.resume()
		d, err = t.delivery(ctx)
	})
	return d.message, joinCause(lost, errors.Join(err, d.err))
}

func (t *ownership[S]) delivery(ctx context.Context) (delivery, error) {
	select {
	case d := <-t.inbox:
		return d, nil
	case <-t.stopping:
		return delivery{}, ErrStopping
	case <-ctx.Done():
		return delivery{}, context.Cause(ctx)
	}
}

// deliver sends the agent's messages to the channel t.inbox, one at a time, until this process
// stops owning the agent.
func (t *ownership[S]) deliver() {
	for m, err := range t.claim.Agent().Inbox(t.ctx) {
		if !client.Answers(m).IsZero() {
			continue // answers are not delivered as messages; Ask handles them
		}
		select {
		case t.inbox <- delivery{m, err}:
		case <-t.ctx.Done():
			return
		}
	}
}
