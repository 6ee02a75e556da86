// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"sync"
	"time"

	"github.com/hawserdb/hawser/internal/loadgen"
)

const (
	warmUp       = time.Second
	checksAtOnce = 8
	// settleTrips is the number of round trips in which the followers of a new cluster connect to each other.
	settleTrips = 30
	// graceTime is the time by which a workload may exceed its requested duration.
	graceTime = 2 * time.Minute
	// untilStopped is the duration of a load that only job.isStopped ends.
	untilStopped = 24 * time.Hour
)

// result holds the measurements of one workload on one system. Keys are stable: add, never rename.
type result struct {
	System    string  `json:"system"`
	Work      string  `json:"work"`
	Calls     uint64  `json:"calls"`
	Failed    uint64  `json:"failed"`
	Seconds   float64 `json:"seconds"`
	PerSecond float64 `json:"per_second"`
	loadgen.Times
	// NodesCPU and ClientCPU are the CPU time per call of all nodes and of the client. Written is
	// the number of bytes per call that the nodes wrote.
	NodesCPU  float64 `json:"nodes_cpu_us"`
	ClientCPU float64 `json:"client_cpu_us"`
	Written   float64 `json:"written_bytes"`
	Fsyncs    float64 `json:"fsyncs,omitempty"` // summed over all nodes; set only in traced runs
	// GapMs is the longest time without an acknowledged write. Only failover trials set it.
	GapMs float64 `json:"gap_ms,omitempty"`
	// Error is the reason that there are no measurements.
	Error string `json:"error,omitempty"`
}

// figure returns the main measurement: the gap of a failover trial, or else the rate.
func (x result) figure() float64 { return cmp.Or(x.GapMs, x.PerSecond) }

func compareFigures(a, b result) int { return cmp.Compare(a.figure(), b.figure()) }

// summary returns a line for the progress log.
func (x result) summary() string {
	switch {
	case x.Error != "":
		return "failed: " + x.Error
	case x.GapMs > 0:
		return fmt.Sprintf("%7.0f ms without a write", x.GapMs)
	}
	return fmt.Sprintf("%7.0f per second, p50 %.1f ms, p99 %.1f ms", x.PerSecond, x.P50, x.P99)
}

// measure runs one workload against a system, and checks the stored data.
func measure(ctx context.Context, st store, w workload, o options) (x result, err error) {
	ctx, cancel := context.WithTimeout(ctx, o.duration+graceTime)
	defer cancel()
	if w.isFailover() {
		time.Sleep(settleTrips * o.roundTrip)
		return measureFailover(ctx, st, w.fault)
	}
	j := w.job(st, w.clients)
	if j.call == nil {
		return result{}, errUnsupported
	}
	if j.prepare != nil {
		err := loadgen.Each(ctx, w.clients, w.clients, func(client int) error {
			return retry(ctx, "prepare", func(ctx context.Context) error { return j.prepare(ctx, client) })
		})
		if err != nil {
			return result{}, err
		}
	}
	if j.start != nil {
		defer func() { err = errors.Join(err, j.stop()) }()
		if err := j.start(ctx); err != nil {
			return result{}, err
		}
	}
	if x, err = w.measureCalls(ctx, st, j, o); err != nil {
		return result{}, err
	}
	return x, loadgen.Each(ctx, w.clients, checksAtOnce, func(client int) error { return j.check(ctx, client) })
}

// measureCalls warms a prepared job up, and measures its calls.
func (w workload) measureCalls(ctx context.Context, st store, j job, o options) (result, error) {
	if j.calls == 0 {
		for {
			_, err := w.load(ctx, j, min(warmUp, o.duration))
			if err == nil {
				break
			}
			if ctx.Err() != nil || errors.Is(err, errUnsupported) { // other errors may come from a leader election
				return result{}, err
			}
		}
	}
	runtime.GC() // collect earlier garbage now, so that it does not count toward this measurement
	before, err := usageOf(st.processes(), o.tracer)
	if err != nil {
		return result{}, err
	}
	begin := time.Now()
	l, err := w.load(ctx, j, o.duration)
	if err != nil {
		return result{}, err
	}
	took := time.Since(begin)
	after, err := usageOf(st.processes(), o.tracer)
	if err != nil {
		return result{}, err
	}
	return resultOf(l, took, after.since(before)), nil
}

// runClients runs all clients at once, and returns when all are done.
func runClients(clients int, do func(client int)) {
	var group sync.WaitGroup
	for i := range clients {
		group.Go(func() { do(i) })
	}
	group.Wait()
}

// load runs all clients for a time, or until they have made their calls.
func (w workload) load(ctx context.Context, j job, duration time.Duration) (*loadgen.Tally, error) {
	l := &loadgen.Tally{}
	begin := time.Now()
	due := w.schedule(begin, duration)
	runClients(w.clients, func(client int) {
		for n := 0; j.calls == 0 || n < j.calls; n++ {
			at, more := due()
			if ctx.Err() != nil || j.calls == 0 && !more {
				break
			}
			if j.isStopped != nil && j.isStopped() {
				break
			}
			time.Sleep(time.Until(at))
			l.Note(at, j.call(ctx, client, n))
		}
	})
	if err := l.Err(); err != nil && (l.Count() == 0 || errors.Is(err, errUnsupported)) {
		return nil, fmt.Errorf("no call succeeded: %w", err)
	}
	return l, ctx.Err()
}

// schedule returns a function that yields the start time of a client's next call, and reports
// whether that time is within duration. If the workload has a fixed rate, each call has a due time,
// and the next idle client makes the call at that time or later. Latency counts from the due time,
// which avoids coordinated omission.
func (w workload) schedule(begin time.Time, duration time.Duration) func() (time.Time, bool) {
	if w.rate == 0 {
		var once sync.Once
		var end time.Time
		return func() (time.Time, bool) {
			now := time.Now()
			once.Do(func() { end = now.Add(duration) }) // start the countdown at the first call, so that at least one call is made
			return now, now.Before(end)
		}
	}
	end := begin.Add(duration)
	rng := rand.New(rand.NewPCG(1, 0)) // every system gets the same arrivals
	next := begin
	var mu sync.Mutex
	return func() (time.Time, bool) {
		mu.Lock()
		defer mu.Unlock()
		interval := float64(time.Second) / float64(w.rate)
		if w.isRandom {
			interval *= rng.ExpFloat64()
		}
		at := next
		next = next.Add(time.Duration(interval))
		return at, at.Before(end)
	}
}

func resultOf(l *loadgen.Tally, took time.Duration, used usage) result {
	calls := float64(l.Count())
	return result{
		Calls: l.Count(), Failed: l.Failed(), Seconds: loadgen.Round(took.Seconds()), PerSecond: loadgen.PerSecond(l.Count(), took), Times: l.Times(),
		NodesCPU:  loadgen.Round(float64(used.nodes.Microseconds()) / calls),
		ClientCPU: loadgen.Round(float64(used.client.Microseconds()) / calls),
		Written:   loadgen.Round(float64(used.written) / calls),
		Fsyncs:    loadgen.Round(float64(used.fsyncs) / calls),
	}
}
