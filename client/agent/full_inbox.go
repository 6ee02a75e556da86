// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/hawserdb/hawser/client/internal/link"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

const (
	// A refused save waits for a random time between minPatience and maxPatience before it gives way to its
	// recipient or to a transaction.
	minPatience, maxPatience = time.Second, 3 * time.Second
	// A refused save keeps its slot for at most maxServedWait if this worker serves the recipient, and otherwise
	// for at most maxForeignWait.
	maxServedWait, maxForeignWait = 10 * time.Second, 2 * time.Minute
	// maxVoteWait is the time for which a transaction waits before a refused save gives way to it.
	maxVoteWait = 2 * time.Second
	// pausePerWaiter is the time that each agent without a slot adds to the pause between the attempts of a
	// refused save, up to maxCrowdedPause. Refusals pass through the log, and would slow the recipient down.
	pausePerWaiter, maxCrowdedPause = 8 * time.Millisecond, 4 * time.Second

	never = time.Duration(math.MaxInt64)
)

// errGivenUp ends the ownership of a served agent whose save has given up its result.
var errGivenUp = errors.New("the step is given up, because a recipient's inbox is full")

// voteWait tracks the wait of a transaction for an agent's vote. It is safe for concurrent use.
type voteWait struct {
	// since is the start of the wait, or nil.
	since atomic.Pointer[time.Time]
	// began has capacity 1, and signals a new wait.
	began chan struct{}
}

// begin records that a transaction waits until the caller calls end.
func (v *voteWait) begin() (end func()) {
	v.since.Store(new(time.Now()))
	select {
	case v.began <- struct{}{}:
	default:
	}
	return func() { v.since.Store(nil) }
}

// inboxWait is the wait of one served save for a full inbox. The zero value has not begun.
type inboxWait struct {
	recipient *recipient
	votes     *voteWait
	// began is the time of the first refusal. patience is between minPatience and maxPatience.
	began    time.Time
	patience time.Duration
	// retakeSlot is set once the agent has left its slot.
	retakeSlot func()
	// minPause is the shortest mean pause before the next attempt.
	minPause time.Duration
	// holdsLimit is set if the recipient waited for the agent's limit at the last refusal.
	holdsLimit bool
	// mustWait is set if the save cannot be given up.
	mustWait bool
}

// slotDeadline returns the time until which the save may keep its slot. A served recipient that makes progress
// frees slots by itself.
func (w *inboxWait) slotDeadline() time.Time {
	if !w.recipient.isServed {
		return w.began.Add(maxForeignWait)
	}
	progress := max(w.recipient.lastSuccess().Sub(w.began), 0)
	return w.began.Add(min(progress+w.patience, maxServedWait))
}

// deadline returns the time from which a refusal gives the save up, and reports whether there is one.
func (w *inboxWait) deadline() (time.Time, bool) {
	if w.recipient == nil || w.mustWait {
		return time.Time{}, false
	}
	wait := never
	if w.retakeSlot == nil {
		wait = w.slotDeadline().Sub(w.began)
	}
	if w.holdsLimit {
		wait = w.patience
	}
	if since := w.votes.since.Load(); since != nil {
		wait = min(wait, max(since.Add(maxVoteWait).Sub(w.began), w.patience))
	}
	return w.began.Add(wait), wait != never
}

// sleep waits for the next attempt of a save, and reports whether ctx is still active. backoff is the mean pause
// without a full inbox.
func (w *inboxWait) sleep(ctx context.Context, backoff time.Duration) bool {
	mean := max(backoff, w.minPause)
	start := time.Now()
	next := start.Add(mean/2 + rand.N(mean))
	var newVote <-chan struct{}
	if w.votes != nil {
		newVote = w.votes.began
	}
	for {
		if deadline, ok := w.deadline(); ok && deadline.After(start) && deadline.Before(next) {
			next = deadline
		}
		select {
		case <-newVote:
		case <-time.After(time.Until(next)):
			return ctx.Err() == nil
		case <-ctx.Done():
			return false
		}
	}
}

func (w *inboxWait) recordSuccess() {
	if w.recipient != nil {
		w.recipient.recordSuccess()
	}
}

func (w *inboxWait) end() {
	if w.recipient != nil {
		w.recipient.leave()
	}
	if w.retakeSlot != nil {
		w.retakeSlot()
	}
}

// meetFullInbox handles the refusal of a served save. It returns errGivenUp if the save must give up,
// and nil if the save must be retried.
func (t *ownership[S]) meetFullInbox(ctx context.Context, w *inboxWait, a *attempt[S], refusal *wire.FullInboxError) error {
	served, previous := t.served, w.recipient
	w.recipient = served.recipients.join(ctx, refusal.Need.GetAgent()) // a save may send to several full inboxes
	t.tracker.blockSave(refusal)
	if previous != nil {
		previous.leave()
	} else {
		w.votes = &t.voteWait
		w.began = time.Now()
		w.patience = minPatience + rand.N(maxPatience-minPatience)
		if t.cfg.OnEvent != nil { // emit would also log a line for each of thousands of senders
			t.cfg.OnEvent(Event{Kind: Stalled, Agent: t.cfg.Name, At: w.began, Err: refusal})
		}
	}
	w.minPause = min(time.Duration(served.slots.waiting())*pausePerWaiter, maxCrowdedPause)
	w.holdsLimit = refusal.HoldsLimit
	// An effect's outcome must be saved together with the state that reflects it.
	w.mustWait = a.unknown || len(link.Of(t.client).EndedEffects(a.opts)) > 0 || t.tracker.hasBegunEffects()
	// A step that continues without a slot exceeds the concurrency. Only a recipient that needs the slot is worth that.
	if w.retakeSlot == nil && (w.recipient.isServed || !a.isMidStep) {
		blocksRecipient := w.recipient.isServed && time.Since(w.began) >= w.patience
		w.retakeSlot = served.slots.beginSaving(served, w.mustWait && blocksRecipient)
	}
	if w.retakeSlot != nil {
		served.hasLeftSlot.Store(true)
	}
	deadline, hasDeadline := w.deadline()
	isOverdue := hasDeadline && !time.Now().Before(deadline)
	if w.mustWait || (!isOverdue && !t.isGraceOver()) {
		return nil
	}
	return t.giveUp(refusal)
}

// isGraceOver reports whether the worker was stopped, and a save has since been refused for Config.Grace.
// The caller holds the saving semaphore.
func (t *ownership[S]) isGraceOver() bool {
	if !isClosed(t.stopping) {
		return false
	}
	if t.refusedAfterStop.IsZero() {
		t.refusedAfterStop = time.Now()
	}
	return time.Since(t.refusedAfterStop) >= t.cfg.Grace
}

// giveUp ends the ownership. It returns nil instead if that would interrupt an effect.
func (t *ownership[S]) giveUp(refusal *wire.FullInboxError) error {
	isIdle := t.tracker.unlessEffects(func() {
		t.served.givenUpFor.Store(refusal)
		t.quit(errGivenUp)
	})
	if !isIdle {
		return nil
	}
	return errGivenUp
}
