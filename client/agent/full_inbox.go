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
	"github.com/hawserdb/hawser/client/internal/watchdog"
)

const (
	// A save that keeps its slot is postponed after a random time between minSlotWait and maxSlotWait. The
	// wait limits the rate at which steps are repeated.
	minSlotWait, maxSlotWait = time.Second, 3 * time.Second
	// pausePerWaiter is the time that each agent without a slot adds to the pause between the attempts of a
	// refused save, up to maxCrowdedPause. Refusals pass through the log, and would slow the recipient down.
	pausePerWaiter, maxCrowdedPause = 8 * time.Millisecond, 4 * time.Second
	// maxLoggedRecipients is the number of full inboxes that one call of [Serve] logs.
	maxLoggedRecipients = 100
)

// errPostponed ends the ownership of a served agent whose save has given up its result.
var errPostponed = errors.New("the agent is postponed, because a recipient's inbox is full")

// recipients describes the recipients of messages to one call of [Serve]. It is safe for concurrent use.
type recipients struct {
	// served is the namespace and the prefix of the served agents, and ends with a slash.
	served string
	log    *slog.Logger

	mu     sync.Mutex
	logged map[string]bool // guarded by mu
}

func newRecipients(namespace, prefix string, log *slog.Logger) *recipients {
	prefix, _ = hawser.NewPrefix(prefix) // an invalid prefix gets no claims
	return &recipients{served: namespace + "/" + strings.TrimSuffix(prefix, "/") + "/", log: log, logged: map[string]bool{}}
}

func (r *recipients) isServed(recipient string) bool {
	return strings.HasPrefix(recipient+"/", r.served)
}

// logFull logs that an inbox is full, once per recipient.
func (r *recipients) logFull(ctx context.Context, recipient string) {
	r.mu.Lock()
	isNew := !r.logged[recipient] && len(r.logged) < maxLoggedRecipients
	if isNew {
		r.logged[recipient] = true
	}
	r.mu.Unlock()
	if isNew {
		r.log.WarnContext(ctx, "serve: an inbox is full, so the saves that send to it wait until the recipient catches up", "recipient", recipient)
	}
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

func (w *inboxWait) end() {
	if w.retakeSlot != nil {
		w.retakeSlot()
	}
}

// meetFullInbox handles the refusal of a served save. It returns errPostponed if the save must give up,
// and nil if the save must be retried.
func (t *ownership[S]) meetFullInbox(ctx context.Context, w *inboxWait, a *attempt[S], refusal error) error {
	served, recipient := t.served, fullRecipient(refusal)
	served.recipients.logFull(ctx, recipient)
	t.tracker.blockSave(refusal)
	if w.slotDeadline.IsZero() {
		w.slotDeadline = time.Now().Add(minSlotWait + rand.N(maxSlotWait-minSlotWait))
	}
	w.minPause = min(time.Duration(served.slots.waiting())*pausePerWaiter, maxCrowdedPause)
	if w.retakeSlot == nil {
		w.retakeSlot = served.slots.leave(served, a.unknown)
	}
	if w.retakeSlot != nil {
		served.hasLeftSlot.Store(true)
	}
	blocksRecipient := w.retakeSlot == nil && served.recipients.isServed(recipient) && !time.Now().Before(w.slotDeadline)
	if a.unknown || (!blocksRecipient && !t.isGraceOver()) {
		return nil
	}
	return t.giveUp(ctx, a)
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

// giveUp records the effects that a save would have finished, and ends the ownership. It returns nil
// instead if the repeated step would find an effect with an unknown outcome.
func (t *ownership[S]) giveUp(ctx context.Context, a *attempt[S]) error {
	if err := link.Of(t.client).FinishEffects(watchdog.WithTracker(ctx, t.tracker), t.claim, a.opts); err != nil {
		return nil //nolint:nilerr // the save's next attempt reports a permanent error
	}
	isIdle := !t.tracker.hasBegunEffects() && t.tracker.unlessEffects(func() {
		t.served.isPostponed.Store(true)
		t.quit(errPostponed)
	})
	if !isIdle {
		return nil
	}
	return errPostponed
}
