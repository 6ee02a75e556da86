// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/queue"
	"github.com/hawserdb/hawser/internal/async"
)

const (
	// skipTimeout limits one call of [Node.SkipTime], in real time.
	skipTimeout = time.Minute
	// workerTimeout is the real time for which a due agent waits for a worker that may be starting.
	workerTimeout = 10 * time.Second
	// firstIdlePoll and maxIdlePoll bound the pause before each check of the workers. Even the first check
	// follows a pause, because wake times are rounded up to a millisecond.
	firstIdlePoll, maxIdlePoll = 2 * time.Millisecond, 50 * time.Millisecond
)

// SkipTime moves a test clock forward from timer to timer. It waits until the workers are idle before each
// jump, and after the last one. Only the jumps count towards by. SkipTime returns the time of the next timer,
// or the zero time if there is none.
//
// The error matches hawser.ErrRefused if no worker takes a due agent for 10 s, or if the call takes longer than
// a minute or than ctx allows. The clock may then have moved by a part of the duration.
func (n *Node) SkipTime(ctx context.Context, by time.Duration) (next time.Time, err error) {
	if err := n.checkAdvance(by); err != nil {
		return time.Time{}, err
	}
	deadline := time.Now().Add(skipTimeout)
	if end, ok := ctx.Deadline(); ok && end.Before(deadline) {
		deadline = end.Add(-time.Until(end) / 10) // so that the caller still receives the reason
	}
	for left := by; ; {
		activity, err := n.awaitIdle(ctx, deadline)
		if err != nil {
			return time.Time{}, hawser.Errorf(hawser.CodeRefused, opAdvance, "", "stopped after %v of %v: %v", by-left, by, err)
		}
		if left == 0 {
			return activity.NextAt, nil
		}
		jump := left
		if !activity.Next.IsZero() {
			jump = min(left, max(activity.NextAt.Sub(n.now()), 0))
		}
		if time.Now().After(deadline) {
			return time.Time{}, hawser.Errorf(hawser.CodeRefused, opAdvance, "",
				"stopped after %v of %v: the timers take too long, and the next one is that of %q; advance by less, or jump over the timers", by-left, by, activity.Next)
		}
		if err := n.AdvanceClock(ctx, jump); err != nil {
			return time.Time{}, err
		}
		left -= jump
	}
}

// awaitIdle waits until no agent is running or due, and returns the activity that shows it.
func (n *Node) awaitIdle(ctx context.Context, deadline time.Time) (queue.Activity, error) {
	var unattended hawser.AgentID
	var since time.Time
	for pause := firstIdlePoll; async.Sleep(ctx, pause); pause = min(pause+pause/4, maxIdlePoll) {
		a, err := n.workerActivity()
		if err != nil {
			return a, err
		}
		if !a.IsIndexing && a.Running.IsZero() && a.Due.IsZero() {
			return a, nil
		}
		switch {
		case !a.Unattended:
			unattended = hawser.AgentID{}
		case a.Due != unattended:
			unattended, since = a.Due, time.Now()
		case time.Since(since) > workerTimeout:
			return a, fmt.Errorf("%q has a message or a wake time, but no worker has taken it for %v; serve its prefix, or jump without waiting for workers", a.Due, workerTimeout)
		}
		if time.Now().After(deadline) {
			return a, busyError(a)
		}
	}
	return queue.Activity{}, context.Cause(ctx)
}

// busyError explains why the workers are not idle at the end of the timeout.
func busyError(a queue.Activity) error {
	switch {
	case !a.Running.IsZero():
		return fmt.Errorf("%q is still running at the end of the timeout; let its step end, advance by less if it wakes often, or jump without waiting for workers", a.Running)
	case !a.Due.IsZero():
		return fmt.Errorf("%q is still due at the end of the timeout; advance by less if it wakes often, or jump without waiting for workers", a.Due)
	}
	return errors.New("the node is still adding agents to their queues at the end of the timeout; advance by the remaining time")
}

func (n *Node) workerActivity() (queue.Activity, error) {
	if n.proposer.ReadyTerm() == 0 {
		return queue.Activity{}, errors.New("the node is stopping")
	}
	view, err := n.machine.View()
	if err != nil {
		return queue.Activity{}, err
	}
	activity, err := view.WorkerActivity(n.now())
	return activity, errors.Join(err, view.Close())
}
