// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"context"
	"errors"
	"maps"
	"strings"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/internal/harmless"
)

// A member that cannot read an agent releases it. No other member would claim that agent, because
// each has its share already. The member therefore marks the agent with a lock. Marked agents count
// toward no share, and every member tries to run them.

// refusal records that this member could not read an agent.
type refusal struct {
	// retryAt is the earliest time of the next attempt.
	retryAt time.Time
	// mark is nil unless this member has marked the agent.
	mark *client.Lock
}

// isUnreadable reports whether err leaves the named agent to another build.
func isUnreadable(name string, err error) bool {
	foreign, ok := errors.AsType[*SchemaError](err)
	return ok && foreign.Agent == name
}

// markPrefix returns the text that precedes an agent's name in the name of its mark.
func (f *poolRunner[S]) markPrefix() string { return f.lockPrefix() + "/unreadable/" }

// refuse postpones this member's next attempt to run an agent.
func (w *poolMonitor[S]) refuse(name string) {
	if w.refused[name] == nil {
		w.refused[name] = &refusal{}
	}
	w.refused[name].retryAt = time.Now().Add(maxRetry)
}

// isRefused reports whether it is too early for another attempt to run an agent.
func (w *poolMonitor[S]) isRefused(name string) bool {
	r := w.refused[name]
	return r != nil && time.Now().Before(r.retryAt)
}

// forgetRefusal removes this member's refusal of an agent, with its mark.
func (w *poolMonitor[S]) forgetRefusal(ctx context.Context, name string) {
	if r := w.refused[name]; r != nil && r.mark != nil {
		_ = r.mark.Release(ctx) // the client retries a failed release
	}
	delete(w.refused, name)
}

// updateMarks reads the marks of all members, and adds those that this member's refusals lack.
func (w *poolMonitor[S]) updateMarks(ctx context.Context) error {
	marked := map[string]bool{}
	for h, err := range w.client.Holdings(ctx, hawser.ResourceLock, w.markPrefix()) {
		if err != nil {
			return err
		}
		if name, ok := strings.CutPrefix(h.Resource.Name.Name, w.markPrefix()); ok && strings.HasPrefix(name, w.Prefix) {
			marked[name] = true
		}
	}
	for name, r := range w.refused {
		if m := w.running[name]; m != nil && time.Since(m.since) > maxRetry { // the agent has become readable
			w.forgetRefusal(ctx, name)
			continue
		}
		if marked[name] {
			continue
		}
		mark, err := w.client.Lock(harmless.Mark(ctx), w.markPrefix()+name, client.Under(w.lease), client.NoWait())
		switch {
		case err == nil:
			r.mark = mark
		case !isPermanent(err) && !errors.Is(err, hawser.ErrBusy):
			return err
		}
		marked[name] = true // also if the lock's name is too long, so that this member tries again
	}
	w.marked = marked
	return nil
}

// claimMarked starts the marked agents that have no owner, unless this member has refused them recently.
func (w *poolMonitor[S]) claimMarked(ctx context.Context) error {
	wanted := maps.Clone(w.marked)
	maps.DeleteFunc(wanted, func(name string, _ bool) bool { return w.running[name] != nil || w.isRefused(name) })
	if len(wanted) == 0 {
		return nil
	}
	for h, err := range w.client.Holdings(ctx, hawser.ResourceClaim, w.Prefix) {
		if err != nil {
			return err
		}
		delete(wanted, h.Resource.Name.Name)
	}
	for name := range wanted {
		if w.capacity() <= 0 {
			break
		}
		if err := w.claimNamed(ctx, name); err != nil && !errors.Is(err, hawser.ErrBusy) {
			return err
		}
	}
	return nil
}

// claimNamed starts an agent, unless it was deleted.
func (w *poolMonitor[S]) claimNamed(ctx context.Context, name string) error {
	a := w.client.Agent(name)
	switch info, err := a.Show(ctx); {
	case err != nil && !errors.Is(err, hawser.ErrNotFound):
		return err
	case info.Version == nil:
		w.forgetRefusal(ctx, name)
		return nil
	}
	claim, err := a.Claim(ctx, client.Under(w.lease), client.NoWait())
	if err == nil {
		w.start(ctx, claim)
	}
	return err
}
