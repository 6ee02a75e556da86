// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package loadgen

import (
	"cmp"
	"context"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/telemetry/histogram"
)

// Call makes a client's nth call. It is called concurrently for different clients.
type Call func(ctx context.Context, client, n int) error

// Tally counts calls. Its Histogram holds the latencies of successful calls. It is safe for
// concurrent use, and the zero value is empty.
type Tally struct {
	histogram.Histogram
	failed  atomic.Uint64
	lastErr atomic.Pointer[error]
}

// Note counts a call that began at the given time and has just returned err.
func (t *Tally) Note(began time.Time, err error) {
	if err == nil {
		t.Add(time.Since(began))
		return
	}
	t.Fail(err)
}

// Fail counts a call that has failed.
func (t *Tally) Fail(err error) {
	t.lastErr.Store(&err)
	t.failed.Add(1)
}

// Failed returns how many calls have failed.
func (t *Tally) Failed() uint64 { return t.failed.Load() }

// Err returns the error of the last call that failed, or nil.
func (t *Tally) Err() error {
	if err := t.lastErr.Load(); err != nil {
		return *err
	}
	return nil
}

// Run has each client make calls back to back. After warmUp, Run calls the function during, and
// counts the clients' calls until that function returns or ctx is done. Calls that are still in
// flight are canceled and not counted. Run returns the duration of the measurement.
func (t *Tally) Run(ctx context.Context, clients int, call Call, warmUp time.Duration, during func()) time.Duration {
	ctx, cancel := context.WithCancel(ctx)
	var group sync.WaitGroup
	defer group.Wait()
	defer cancel()
	begin := time.Now().Add(warmUp)
	for client := range clients {
		group.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				began := time.Now()
				if err := call(ctx, client, n); ctx.Err() == nil && !began.Before(begin) {
					t.Note(began, err)
				}
			}
		})
	}
	if async.Sleep(ctx, warmUp) {
		during()
	}
	return max(0, time.Since(begin))
}

// Times holds call latencies in milliseconds. The JSON keys are stable: add, never rename.
type Times struct {
	P50 float64 `json:"p50_ms"`
	P99 float64 `json:"p99_ms"`
	Max float64 `json:"max_ms"`
}

// Times returns the latencies of the successful calls.
func (t *Tally) Times() Times {
	return Times{P50: Millis(t.Quantile(0.5)), P99: Millis(t.Quantile(0.99)), Max: Millis(t.Max())}
}

// Each calls f for each number below n, with at most atOnce concurrent calls. It starts no new call
// after an error or once ctx is done, and returns the first error.
func Each(ctx context.Context, n, atOnce int, f func(i int) error) error {
	group, going := errgroup.WithContext(ctx)
	group.SetLimit(atOnce)
	for i := 0; i < n && going.Err() == nil; i++ {
		group.Go(func() error { return f(i) })
	}
	return cmp.Or(group.Wait(), ctx.Err())
}

// Round rounds to three decimals.
func Round(x float64) float64 { return math.Round(x*1000) / 1000 }

// Millis returns d in milliseconds, rounded.
func Millis(d time.Duration) float64 { return Round(float64(d) / float64(time.Millisecond)) }

// PerSecond returns n divided by d in seconds, rounded. It returns 0 if no time has passed.
func PerSecond[N int | uint64](n N, d time.Duration) float64 {
	if d <= 0 {
		return 0
	}
	return Round(float64(n) / d.Seconds())
}
