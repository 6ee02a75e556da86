// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"context"
	"errors"
	"iter"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/internal/transient"
	"github.com/hawserdb/hawser/client/internal/watchdog"
)

// journal is the part of [client.Agent] that reads effects.
type journal interface {
	Effects(ctx context.Context, opts ...client.ListOption) iter.Seq2[hawser.Effect, error]
	ShowEffect(ctx context.Context, id string) (hawser.Effect, error)
}

// checkEffects finds out whether an effect explains the silence of the run. A journal can be long,
// so it is listed only when the run would otherwise count as hung.
func (w *Witness) checkEffects(ctx context.Context) {
	w.mu.Lock()
	id, first, isOverdue := w.run.effect, w.run.first, w.isOverdueLocked()
	w.mu.Unlock()
	switch {
	case id != "":
		w.pollEffect(ctx, id)
	case isOverdue:
		w.findEffect(ctx, first)
	}
}

// pollEffect counts the end of the effect in flight as progress.
func (w *Witness) pollEffect(ctx context.Context, id string) {
	ctx, cancel := context.WithTimeout(ctx, pulseTime)
	defer cancel()
	e, err := w.journal.ShowEffect(ctx, id)
	if err == nil && e.State != hawser.EffectOpen || errors.Is(err, hawser.ErrNotFound) {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.run.effect, w.run.quiet = "", time.Now()
	}
}

// findEffect searches for an open effect that began after the version first, and counts the start
// and the end of every such effect as progress. A failed call also leaves its effect open, so an
// effect that is older than the long limit does not count as in flight.
func (w *Witness) findEffect(ctx context.Context, first uint64) {
	ctx, cancel := context.WithTimeout(ctx, watchdog.Quiet/2)
	defer cancel()
	var open hawser.Effect
	var progress time.Time
	for e, err := range w.journal.Effects(ctx) {
		if transient.Is(err) { // no silence counts while the store is unavailable
			progress = time.Now()
		}
		if err != nil || e.Head <= first || e.Inherited {
			continue
		}
		progress = later(progress, later(e.BegunAt, e.FinishedAt))
		if e.State == hawser.EffectOpen && e.BegunAt.After(open.BegunAt) {
			open = e
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	r := &w.run
	if time.Since(open.BegunAt) < max(watchdog.Long, watchdog.Limit(w.longestEffect)) {
		r.effect = open.ID
	}
	if progress.After(r.quiet) { // progress is a time of the cluster's clock, which may be ahead
		r.quiet = r.looked.Add(min(progress.Sub(r.looked), 0))
	}
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
