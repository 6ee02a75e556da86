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
	"github.com/hawserdb/hawser/client/internal/link"
	"github.com/hawserdb/hawser/client/internal/transient"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// This file saves the completed steps of an [ownership].

// pendingSave holds the results of completed steps that are not saved yet.
type pendingSave struct {
	state []byte // the encoded state, or nil if all steps are saved
	opts  []client.SaveOption
	load  load
	steps int
	since time.Time // time of the last save
}

// hasUnsaved reports whether a completed step is not saved yet.
func (t *ownership[S]) hasUnsaved() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.pending.steps > 0
}

// carried returns the number and size of the messages that are queued for the next save.
func (t *ownership[S]) carried() load {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.pending.load
}

// savePeriodically saves completed steps that have been unsaved for Config.Interval. It ends the
// ownership if the save fails because the claim was lost or because the agent has a version unknown
// to this process. After any other failure it emits an event and retries with backoff. Only the
// next step returns such an error.
func (t *ownership[S]) savePeriodically(ctx context.Context) {
	for pause := firstPause; ; {
		t.mu.Lock()
		wait := time.Until(t.pending.since.Add(t.cfg.Interval))
		t.mu.Unlock()
		if !async.Sleep(ctx, max(wait, pause)) {
			return
		}
		if wait > pause {
			continue // another save may have happened during the sleep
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
			t.emit(Event{Kind: SaveFailed, Err: err})
			pause = min(2*pause, max(t.cfg.Interval, firstPause))
		}
	}
}

// attempt is one save. Every retry sends the same state and options.
type attempt[S any] struct {
	finished pendingSave
	state    []byte
	opts     []client.SaveOption
	// carried is the number of options in opts that the running step has added. load is the number
	// and size of the messages that those options consume or send.
	carried int
	load    load
	// unknown is true if the save was sent and its outcome is unknown. executed is true once the
	// save has succeeded.
	unknown, executed bool
	// keepsCommits is set if the save records no progress of a step, so that a repeat must still find the
	// step's commits.
	keepsCommits bool
	// isMidStep is set if the step continues after the save.
	isMidStep bool
	// onExecuted is called after the save has succeeded, before any other save. It may be nil.
	onExecuted func()
}

// saveFinished saves the results of completed steps, if any are unsaved.
func (t *ownership[S]) saveFinished(ctx context.Context) error {
	f, done, err := t.beginSave(ctx)
	if err != nil {
		return err
	}
	defer done()
	if f.state == nil {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.pending.since = time.Now()
		return nil
	}
	_, err = t.save(ctx, &attempt[S]{finished: f, state: f.state, opts: f.opts})
	return err
}

// saveNow saves the state of a turn in the middle of its step.
func (t *ownership[S]) saveNow(ctx context.Context, turn *Turn[S]) (hawser.Version, error) {
	if err := turn.checkConflict(); err != nil {
		return hawser.Version{}, err
	}
	data, err := t.encode(turn.State, t.unknown)
	if err != nil {
		return hawser.Version{}, err
	}
	resolvesConflict, err := turn.resolvesConflict(ctx)
	if err != nil {
		return hawser.Version{}, err
	}
	commit, err := turn.flushStream(ctx)
	if err != nil {
		return hawser.Version{}, err
	}
	f, done, err := t.beginSave(ctx)
	if err != nil {
		return hawser.Version{}, err
	}
	defer done()
	turn.closeOpen()
	a := &attempt[S]{finished: f, state: data, opts: slices.Concat(f.opts, t.served.saveOptions(true), turn.opts, commit), carried: len(turn.opts), load: turn.load}
	a.isMidStep = true
	a.keepsCommits = turn.repeatsSave(data, f)
	if !a.keepsCommits {
		consumed := turn.load.consumed
		a.onExecuted = func() {
			turn.unsaved.saved(consumed)
			turn.record.saved(resolvesConflict)
		}
	}
	v, err := t.save(ctx, a)
	turn.output.saved(err, t.unsettled == a)
	if t.unsettled == a {
		turn.open = a
	}
	if err == nil || turn.open == a {
		t.commits.saved()
	}
	if err == nil {
		turn.forget(a)
		turn.urgent = false
	}
	return v, err
}

// settle determines the outcome of an earlier mid-step save whose outcome is unknown, so that no
// later save carries the same messages.
func (t *ownership[S]) settle(ctx context.Context, turn *Turn[S]) error {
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

// beginSave waits for other saves and resolves the last save if its outcome is unknown. It returns
// the results that are still unsaved. The caller must call done after its save.
func (t *ownership[S]) beginSave(ctx context.Context) (f pendingSave, done func(), err error) {
	select {
	case t.saving <- struct{}{}:
	case <-ctx.Done():
		return f, nil, context.Cause(ctx)
	}
	if t.unsettled != nil { // resolve the earlier save first, so that its messages are not consumed twice
		if _, err := t.save(ctx, t.unsettled); err != nil {
			<-t.saving
			return f, nil, err
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.pending, func() { <-t.saving }, nil
}

// save retries an attempt until it succeeds, it fails permanently, or ctx ends. If the outcome is
// still unknown, save stores the attempt in t.unsettled, to be retried before any other save. If a
// recipient of a message does not exist, save waits for that agent until Run is stopped. For a
// served save that meets a full inbox, see [ownership.meetFullInbox].
func (t *ownership[S]) save(ctx context.Context, a *attempt[S]) (hawser.Version, error) {
	t.unsettled = nil
	defer t.tracker.endSave()
	common := []client.SaveOption{
		client.Schema(t.cfg.Schema), client.ContentType(t.cfg.Codec.ContentType()), link.Of(t.client).ShareState(),
		client.Labels(nil), // the version has only the labels of the attempt, and inherits no wake time
	}
	if t.served != nil {
		ctx = wire.WithoutInboxWait(ctx)
	}
	if !a.keepsCommits {
		ctx = wire.EndingStep(ctx)
	}
	var full inboxWait
	defer full.end()
	for pause := firstPause; ; pause = min(2*pause, maxPause) {
		v, err := t.claim.Save(ctx, a.state, slices.Concat(a.opts, common)...)
		if err == nil {
			full.recordSuccess()
			a.executed = true
			if a.onExecuted != nil {
				a.onExecuted()
			}
			t.keep(v.Number, a.state)
			t.savedHash = v.SHA256
			t.served.saved(v)
			t.saved(a.finished, v)
			return v, nil
		}
		isAbsent := transient.Absent(err) && t.cfg.IsTransient(err) && !isClosed(t.stopping)
		if outcome, ok := errors.AsType[*hawser.UnknownOutcomeError](err); ok {
			// Retry with the same request ID, because a save with a new ID could consume and send
			// the messages a second time.
			a.opts, a.unknown = append(slices.Clip(a.opts), client.WithRequestID(outcome.RequestID)), true
		} else if !isAbsent && !transient.Is(err) {
			if a.unknown && ctx.Err() != nil {
				t.unsettled = a
			}
			return v, err
		}
		switch refusal, isFull := errors.AsType[*wire.FullInboxError](err); {
		case isFull && t.served != nil:
			if err := t.meetFullInbox(ctx, &full, a, refusal); err != nil {
				return v, err
			}
		case !isAbsent:
			t.emit(Event{Kind: SaveFailed, Err: err})
		case t.tracker.blockSave(err):
			t.emit(Event{Kind: Stalled, Err: err})
		}
		if !full.sleep(ctx, pause) {
			if a.unknown {
				t.unsettled = a
			}
			return v, joinCause(context.Cause(ctx), err)
		}
	}
}

// saved records that the step results in f were saved as version v. The results of steps that
// completed during the save remain unsaved.
func (t *ownership[S]) saved(f pendingSave, v hawser.Version) {
	t.mu.Lock()
	now := &t.pending
	now.since = time.Now()
	now.opts, now.steps = now.opts[len(f.opts):], now.steps-f.steps
	now.load = now.load.sub(f.load)
	if now.steps == 0 {
		now.state = nil
	}
	t.mu.Unlock()
	if f.steps > 0 {
		t.tracker.adjust((*hangDetector).stepSaved)
	}
	t.emit(Event{Kind: Saved, Version: v.Number})
}
