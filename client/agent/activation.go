// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"runtime/debug"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/internal/link"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

const (
	// labelUnfinished marks a version that was saved in the middle of a step. Such a version has the
	// wake time 0, so that the step is repeated after a failure even if the inbox is empty. The label
	// holds the real wake time, or noWake. The Python and TypeScript packages use the same format.
	labelUnfinished = wire.LabelUnfinished
	noWake          = "none"
	// labelUnfinishedMessage marks an unfinished step that a message has caused. The step is repeated
	// before the wake time is handled.
	labelUnfinishedMessage = wire.LabelUnfinishedMessage
	// inboxPage is the max number of messages that [Serve] reads from an agent's inbox at once.
	inboxPage = 100
	// grantedMessages is the max number of messages that come with a claim, which may end after one step. The
	// claim reads the rest of its page later, up to an estimated inboxPageBytes in all.
	grantedMessages, inboxPageBytes = 8, 256 << 10
)

// keptLabels lists the labels that each save of a served agent copies from the previous version.
var keptLabels = []string{
	hawser.LabelQueue, hawser.LabelTopic, hawser.LabelWake, hawser.LabelListen, hawser.LabelLimit, hawser.LabelConcurrency, hawser.LabelRate,
}

// activation tracks the work for which [Serve] has claimed an agent: its wake time and one page of
// its inbox. Work that arrives later makes the agent due again after the release, so a busy agent
// takes turns with the other agents.
type activation struct {
	client.DueClaim

	client     *client.Client
	slots      *slots
	recipients *recipients
	// hasLeftSlot is set once a save has waited for a full inbox without a slot.
	hasLeftSlot atomic.Bool
	// givenUpFor is the last refusal of a save that has given up its result, or nil.
	givenUpFor atomic.Pointer[wire.FullInboxError]
	// end releases the agent after a run that ended with err. Only its first call has an effect.
	end func(err error)
	// headLabels holds all labels of the version that was granted or last saved.
	headLabels map[string]string
	// grantedAt is the local time at which the claim arrived.
	grantedAt time.Time
	// labels holds those labels of the newest version that every save must keep (keptLabels).
	// isUnfinished is true if that version was saved in the middle of a step (labelUnfinished).
	labels       map[string]string
	isUnfinished bool
	// retries is the value of hawser.LabelRetries when the claim was granted, or 0 once a step has
	// finished. The goroutine that detects a hang also reads it.
	retries atomic.Int32
	// isWoken is true if the agent's wake time has come and the step that handles this wake-up has
	// not ended yet.
	isWoken bool
	// handled is the wake time that a step has handled under this claim, in ms, or negative infinity.
	handled float64
	// isRead is true if the inbox had no message after lastRead at some time since the grant.
	isRead bool
	// restOfPage is the number of messages to read once the steps have taken those of the grant.
	restOfPage int
	// newWake is the argument of the step's last call to SleepUntil, or nil.
	newWake *time.Time

	// inbox holds the messages that no step has taken yet. lastRead is the highest message number
	// that was read from the cluster. answers holds the message numbers of answers to the agent's
	// questions, which are never passed to a step as messages.
	inbox    []hawser.Message
	lastRead uint64
	answers  []uint64
	// steps counts the steps that have begun. taken counts the messages that those steps took from
	// the inbox.
	steps, taken int
	// isIgnoring is true if a step ran because a message was waiting, but did not take any message
	// from the inbox.
	isIgnoring bool
}

func newActivation(c *client.Client, due client.DueClaim, slots *slots, recipients *recipients) *activation {
	a := &activation{DueClaim: due, client: c, slots: slots, recipients: recipients, grantedAt: time.Now(), handled: math.Inf(-1)}
	if retries, err := strconv.ParseInt(due.Head().Labels[hawser.LabelRetries], 10, 32); err == nil {
		a.retries.Store(int32(max(retries, 0)))
	}
	a.saved(*due.Head())
	messages, hasMore := link.Of(c).GrantedMessages(due)
	a.isRead = !hasMore
	size := 1
	for _, m := range messages {
		a.add(m)
		size += len(m.Payload)
	}
	a.restOfPage = min(inboxPage, inboxPageBytes*len(messages)/size) - len(messages)
	return a
}

// isForVotes reports whether the claim is a vote claim, under which no step runs. It returns false if
// the receiver is nil.
func (a *activation) isForVotes() bool { return a != nil && a.Reason == hawser.DueVote }

// now estimates the cluster time from the time of the grant.
func (a *activation) now() time.Time { return a.Time.Add(time.Since(a.grantedAt)) }

// wakeMillis returns the saved wake time, and reports whether the agent has one.
func (a *activation) wakeMillis() (float64, bool) {
	millis, err := strconv.ParseFloat(a.labels[hawser.LabelWake], 64)
	return math.Ceil(millis), err == nil && !math.IsNaN(millis)
}

// saved records v as the agent's newest version. It does nothing if the receiver is nil.
func (a *activation) saved(v hawser.Version) {
	if a == nil {
		return
	}
	if v.Labels[hawser.LabelRetries] == "" {
		a.retries.Store(0)
	}
	a.headLabels = v.Labels
	a.labels, a.isUnfinished = map[string]string{}, v.Labels[labelUnfinished] != ""
	for _, key := range keptLabels {
		if value, ok := v.Labels[key]; ok {
			a.labels[key] = value
		}
	}
	if wake := v.Labels[labelUnfinished]; wake == noWake {
		delete(a.labels, hawser.LabelWake)
	} else if a.isUnfinished {
		a.labels[hawser.LabelWake] = wake
	}
}

// saveOptions returns the options that set the agent's labels, such as its wake time, on a save in
// the middle or at the end of a step. It returns nil if the receiver is nil.
func (a *activation) saveOptions(isMidStep bool) []client.SaveOption {
	if a == nil {
		return nil
	}
	labels := maps.Clone(a.labels)
	wake, ok := a.wakeMillis()
	switch {
	case a.newWake != nil && !a.newWake.IsZero():
		labels[hawser.LabelWake] = strconv.FormatInt(max(a.newWake.Add(time.Millisecond-1).UnixMilli(), 0), 10)
	case a.newWake != nil, a.isWoken && !isMidStep && ok && wake == a.handled:
		delete(labels, hawser.LabelWake)
	}
	if isMidStep {
		labels[labelUnfinished], labels[hawser.LabelWake] = cmp.Or(labels[hawser.LabelWake], noWake), "0"
		if !a.isWoken {
			labels[labelUnfinishedMessage] = "true"
		}
	}
	if isMidStep || a.isIgnoring {
		labels[hawser.LabelRetries] = strconv.Itoa(int(a.retries.Load()) + 1)
	}
	return []client.SaveOption{client.Labels(labels)}
}

func (a *activation) add(m hawser.Message) {
	if a.lastRead = m.Number; client.Answers(m).IsZero() {
		a.inbox = append(a.inbox, m)
	} else {
		a.answers = append(a.answers, m.Number)
	}
}

// read reads up to n more messages. It reads on while it finds only answers.
func (a *activation) read(ctx context.Context, n int) error {
	a.restOfPage = 0
	for {
		count := 0
		for m, err := range link.Of(a.client).MessagesAfter(ctx, a.Agent(), a.lastRead, n) {
			if err != nil {
				return err
			}
			a.add(m)
			count++
		}
		a.isRead = count < n
		if a.isRead || len(a.inbox) > 0 {
			return nil
		}
		n = inboxPage
	}
}

// message removes the next message from a.inbox and returns it. If a.inbox is empty, it first reads
// more messages from the cluster.
func (a *activation) message(ctx context.Context) (m hawser.Message, err error) {
	if len(a.inbox) == 0 {
		if err := a.read(ctx, inboxPage); err != nil {
			return m, err
		}
	}
	if wake, ok := a.wakeMillis(); len(a.inbox) == 0 || ok && a.newWake == nil && !a.isWoken && a.followsWake(wake) {
		return m, ErrNoMessage
	}
	m, a.inbox = a.inbox[0], a.inbox[1:]
	a.taken++
	return m, nil
}

// rewind prepares the repeat of a step that has taken the given messages since its last save.
func (a *activation) rewind(taken []hawser.Message) {
	a.inbox = slices.Concat(taken, a.inbox)
	a.newWake = nil
	a.isIgnoring = false
}

// hasWork reports whether the agent needs another step under this claim. The runner calls it before
// each step.
func (a *activation) hasWork(ctx context.Context) (bool, error) {
	if a.hasLeftSlot.Load() { // another agent may have the slot, so further steps need a new claim
		return false, nil
	}
	isFirst := a.steps == 0
	a.isWoken, a.newWake = false, nil
	if a.isUnfinished && a.Head().Labels[labelUnfinishedMessage] != "" {
		return true, nil
	}
	listens := a.labels[hawser.LabelListen] != "false"
	if isFirst && len(a.inbox) == 0 {
		a.restOfPage = inboxPage
	}
	if listens && len(a.inbox) == 0 && !a.isRead && a.restOfPage > 0 {
		if err := a.read(ctx, a.restOfPage); err != nil {
			return false, err
		}
	}
	if wake, ok := a.wakeMillis(); ok && a.isWakeNext(wake, listens) {
		if !math.IsInf(a.handled, -1) || wake > float64(a.Time.UnixMilli()) {
			return false, nil // a claim handles one wake time, which has come before its grant
		}
		a.isWoken, a.handled = true, wake
		return true, nil
	}
	return a.isUnfinished || listens && !a.isIgnoring && (len(a.inbox) > 0 || isFirst && len(a.answers) > 0), nil
}

// isWakeNext reports whether the wake time has come, and no message has arrived before it.
func (a *activation) isWakeNext(wake float64, listens bool) bool {
	isDue := wake <= float64(a.Time.UnixMilli())
	switch {
	case !listens:
		return isDue
	case isDue && a.retries.Load() > 0: // the step for the wake time is unfinished, or the last step has left its message unread
		return true
	case len(a.inbox) > 0:
		return a.followsWake(wake)
	}
	return isDue && a.isRead
}

// followsWake reports whether the first message of a.inbox must wait for the step of a wake time. A
// wake time that never advances yields to messages.
func (a *activation) followsWake(wake float64) bool {
	return wake > a.handled && float64(a.inbox[0].SentAt.UnixMilli()) >= wake
}

// unreadDelay returns the delay before the next step of an agent that ignores its messages.
func (a *activation) unreadDelay() time.Duration {
	// Delay the next step by the age of the oldest unread message. The delay therefore doubles each
	// time the agent ignores that message.
	now := a.now()
	delay := min(max(now.Sub(a.inbox[0].SentAt), firstRetry), maxRetry)
	if wake, ok := a.wakeMillis(); ok {
		delay = time.Duration(max(min(wake-float64(now.UnixMilli()), float64(delay.Milliseconds())), 0)) * time.Millisecond
	}
	return delay
}

// servedStep wraps a step for an agent that [Serve] has claimed. If the step hangs, the wrapper
// releases the agent.
func servedStep[S any](a *activation, step Step[S]) Step[S] {
	return func(ctx context.Context, t *Turn[S]) (err error) {
		a.steps++
		needsMessage, taken := !a.isWoken && !a.isUnfinished, a.taken
		if needsMessage && len(a.inbox) == 0 { // the inbox holds only late answers; consume them without running a step, or they would keep the agent due
			t.With(client.Consume(a.answers[:min(len(a.answers), hawser.MaxConsumed)]...))
			return nil
		}
		defer watchForHang(t.ownership.tracker.overdue, func(problem string) {
			a.end(&StepError{Agent: t.ownership.cfg.Name, Err: errors.New(problem)})
		})()
		defer func() {
			if p := recover(); p != nil {
				err = fmt.Errorf("panic: %v\n%s", p, debug.Stack())
			}
		}()
		if err = step(ctx, t); isOnly(err, ErrNoMessage) {
			err = nil
		}
		a.isIgnoring = err == nil && needsMessage && a.taken == taken
		return err
	}
}

// watchForHang calls onHang if overdue returns a problem before stop is called.
func watchForHang(overdue func() string, onHang func(problem string)) (stop func()) {
	stopped := make(chan struct{})
	var watcher sync.WaitGroup
	watcher.Go(func() {
		ticker := time.NewTicker(reportInterval)
		defer ticker.Stop()
		for {
			select {
			case <-stopped:
				return
			case <-ticker.C:
			}
			if problem := overdue(); problem != "" {
				onHang(problem)
				return
			}
		}
	})
	return func() {
		close(stopped)
		watcher.Wait()
	}
}
