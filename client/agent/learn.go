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
	// sendInterval is how often the detector's new metric sets are sent to the cluster.
	sendEvery = 250 * time.Millisecond
	// maxUnsent limits the metric sets that wait to be sent. The cluster keeps no more than this
	// either.
	mostUnsent = 500
)

// learn loads the metrics of earlier owners into Config.Anomalies, and sends new metrics to the
// cluster until stop is called. The agent keeps running if either fails.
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

// sendMetrics sends sets and the detector's new sets, and returns the sets to retry.
func (r *runner[S]) sendMetrics(ctx context.Context, sets []map[string]float64) []map[string]float64 {
	agent := r.client.Agent(r.cfg.Name)
	for _, set := range r.cfg.Anomalies.Unsent(mostUnsent) {
		if wire.CheckMetricSet(agent.ID(), set) == nil { // the detector accepts longer names than the cluster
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
