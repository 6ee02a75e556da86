// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client/internal/link"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

const (
	// A save that keeps a slot or a limit from its recipient is postponed after a random time between
	// minSlotWait and maxSlotWait. The wait limits the rate at which steps are repeated.
	minSlotWait, maxSlotWait = time.Second, 3 * time.Second
	// pausePerWaiter is the time that each agent without a slot adds to the pause between the attempts of a
	// refused save, up to maxCrowdedPause. Refusals pass through the log, and would slow the recipient down.
	pausePerWaiter, maxCrowdedPause = 8 * time.Millisecond, 4 * time.Second
	// fullInboxLogInterval is the min time between two warnings of one call of [Serve] about full inboxes.
	fullInboxLogInterval = time.Minute
)

// errPostponed ends the ownership of a served agent whose save has given up its result.
var errPostponed = errors.New("the agent is postponed, because a recipient's inbox is full")

// recipients describes the recipients of messages to one call of [Serve]. It is safe for concurrent use.
type recipients struct {
	// served is the namespace and the prefix of the served agents, and ends with a slash.
	served string
	log    *slog.Logger

	mu sync.Mutex // guards the fields below
	// refusedSince is the time of the first refusal since a waiting save last succeeded, or zero.
	refusedSince time.Time
	loggedAt     time.Time
}

func newRecipients(namespace, prefix string, log *slog.Logger) *recipients {
	prefix, _ = hawser.NewPrefix(prefix) // an invalid prefix gets no claims
	return &recipients{served: namespace + "/" + strings.TrimSuffix(prefix, "/") + "/", log: log}
}

func (r *recipients) isServed(recipient string) bool {
	return strings.HasPrefix(recipient+"/", r.served)
}

// recordRefusal records that a recipient's inbox is full, and logs that unless it has done so recently.
func (r *recipients) recordRefusal(ctx context.Context, recipient string) {
	now := time.Now()
	r.mu.Lock()
	if r.refusedSince.IsZero() {
		r.refusedSince = now
	}
	isDue := now.Sub(r.loggedAt) >= fullInboxLogInterval
	if isDue {
		r.loggedAt = now
	}
	r.mu.Unlock()
	if isDue {
		r.log.WarnContext(ctx, "serve: an inbox is full, so the saves that send to it wait until the recipient catches up", "recipient", recipient)
	}
}

// recordSuccess records that a save has succeeded after a refusal.
func (r *recipients) recordSuccess() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.refusedSince = time.Time{}
}

// postponement returns the delay for an agent whose save has given up. It grows while no waiting save
// succeeds, so that a recipient that has stopped does not keep the slots busy with repeated steps.
func (r *recipients) postponement() time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.refusedSince.IsZero() {
		return 0
	}
	return min(time.Since(r.refusedSince), maxRetry).Truncate(time.Second)
}

// fullRecipient returns the agent whose full inbox has caused err, with its namespace, or "".
func fullRecipient(err error) string {
	for {
		e, ok := errors.AsType[*hawser.Error](err)
		if !ok {
			return ""
		}
		if e.Reason == hawser.ReasonInboxFull {
			return e.Key
		}
		err = e.Err
	}
}

// inboxWait is the wait of one served save for a full inbox. The zero value has not begun.
type inboxWait struct {
	// retakeSlot is set once the agent has left its slot.
	retakeSlot func()
	// slotDeadline is the time until which the agent may keep its slot from a served recipient.
	slotDeadline time.Time
	// minPause is the shortest mean pause before the next attempt.
	minPause time.Duration
}

// pause returns the time until the next attempt of a save, with jitter. backoff is the mean without a full inbox.
func (w *inboxWait) pause(backoff time.Duration) time.Duration {
	mean := max(backoff, w.minPause)
	pause := mean/2 + rand.N(mean)
	if left := time.Until(w.slotDeadline); w.retakeSlot == nil && left > 0 {
		return min(pause, left)
	}
	return pause
}

func (w *inboxWait) hasBegun() bool { return !w.slotDeadline.IsZero() }

func (w *inboxWait) end() {
	if w.retakeSlot != nil {
		w.retakeSlot()
	}
}

// waitsForInbox reports whether err refuses a served save because of another agent's full inbox.
func (t *ownership[S]) waitsForInbox(err error) bool {
	recipient := fullRecipient(err)
	return t.served != nil && recipient != "" && recipient != t.claim.Agent().ID().String()
}

// meetFullInbox handles the refusal of a served save. It returns errPostponed if the save must give up,
// and nil if the save must be retried.
func (t *ownership[S]) meetFullInbox(ctx context.Context, w *inboxWait, a *attempt[S], refusal error) error {
	served, recipient := t.served, fullRecipient(refusal)
	served.recipients.recordRefusal(ctx, recipient)
	t.tracker.blockSave(refusal)
	if !w.hasBegun() {
		w.slotDeadline = time.Now().Add(minSlotWait + rand.N(maxSlotWait-minSlotWait))
		if t.cfg.OnEvent != nil { // emit would also log a line for each of thousands of senders
			t.cfg.OnEvent(Event{Kind: Stalled, Agent: t.cfg.Name, At: time.Now(), Err: refusal})
		}
	}
	w.minPause = min(time.Duration(served.slots.waiting())*pausePerWaiter, maxCrowdedPause)
	// An effect's outcome must be saved together with the state that reflects it.
	mustWait := a.unknown || len(link.Of(t.client).EndedEffects(a.opts)) > 0 || t.tracker.hasBegunEffects()
	isOverdue := served.recipients.isServed(recipient) && !time.Now().Before(w.slotDeadline)
	if w.retakeSlot == nil {
		w.retakeSlot = served.slots.beginSaving(served, mustWait && isOverdue)
	}
	if w.retakeSlot != nil {
		served.hasLeftSlot.Store(true)
	}
	full, ok := errors.AsType[*wire.FullInboxError](refusal)
	holdsLimit := ok && full.HoldsLimit
	blocksRecipient := isOverdue && (w.retakeSlot == nil || holdsLimit)
	if mustWait || (!blocksRecipient && !t.isGraceOver()) {
		return nil
	}
	return t.giveUp()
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
func (t *ownership[S]) giveUp() error {
	isIdle := t.tracker.unlessEffects(func() {
		t.served.isPostponed.Store(true)
		t.quit(errPostponed)
	})
	if !isIdle {
		return nil
	}
	return errPostponed
}
