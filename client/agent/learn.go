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
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

const (
	// sendEvery is how often the cluster gets the sets of metrics that the detector has seen.
	sendEvery = 250 * time.Millisecond
	// mostUnsent is how many of those wait for the cluster, which keeps no more.
	mostUnsent = 500
)

// learn gives Config.Anomalies the metrics that earlier owners have seen, and has the cluster keep
// the new ones until stop is called. The agent runs on if the cluster cannot do that.
func (r *runner[S]) learn(ctx context.Context) (stop func()) {
	if r.cfg.Anomalies == nil {
		return func() {}
	}
	usual, err := r.client.Agent(r.cfg.Name).UsualMetrics(ctx)
	if err != nil && ctx.Err() == nil {
		r.cfg.Logger.Warn("agent: its earlier metrics cannot be read; the detector goes on without them", "agent", r.cfg.Name, "error", err)
	}
	r.cfg.Anomalies.Learn(usual)
	sending, cancel := context.WithCancel(context.WithoutCancel(ctx))
	last := make(chan struct{})
	var sender sync.WaitGroup
	sender.Go(func() {
		ticker := time.NewTicker(sendEvery)
		defer ticker.Stop()
		var unsent []map[string]float64
		for isLast := false; !isLast; unsent = r.sendMetrics(sending, unsent) {
			select {
			case <-ticker.C:
			case <-last:
				isLast = true
			}
		}
	})
	return func() {
		defer cancel()
		defer time.AfterFunc(noteTime, cancel).Stop()
		close(last)
		sender.Wait()
	}
}

// sendMetrics sends sets and the detector's new sets, and returns those to send again.
func (r *runner[S]) sendMetrics(ctx context.Context, sets []map[string]float64) []map[string]float64 {
	agent := r.client.Agent(r.cfg.Name)
	for _, set := range r.cfg.Anomalies.Unsent(mostUnsent) {
		if wire.CheckMetricSet(agent.ID(), set) == nil { // the detector takes longer names
			sets = append(sets, set)
		}
	}
	sets = sets[max(0, len(sets)-mostUnsent):]
	for len(sets) > 0 {
		n := min(len(sets), hawser.MaxMetricSets)
		_, err := agent.ObserveMetrics(ctx, sets[:n]...)
		if errors.Is(err, hawser.ErrUnimplemented) {
			return nil
		}
		if err != nil {
			break
		}
		sets = slices.Delete(sets, 0, n)
	}
	return sets
}
