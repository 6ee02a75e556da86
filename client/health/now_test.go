// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package health_test

import (
	"context"
	"errors"
	"math"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client/health"
)

func good(context.Context) error { return nil }

// Claim: added checks run like the initial ones. Add adds nothing if one check is invalid or the
// monitor is closed.
func TestMonitor_Add(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := start(t, health.Config{Checks: []health.Check{{Name: "first", Run: good}}})
		time.Sleep(time.Second)
		var runs atomic.Int64
		if err := m.Add(health.Check{Name: "later", Run: func(context.Context) error { runs.Add(1); return errBroken }}); err != nil {
			t.Fatal(err)
		}
		if r := m.Report(); r.Ready || !r.Healthy {
			t.Errorf("before it has passed: %+v", r)
		}
		time.Sleep(11 * time.Second)
		if r := m.Report(); runs.Load() != 3 || r.Healthy || len(r.Checks) != 2 || r.Checks[1].Name != "later" {
			t.Errorf("run %d times: %+v", runs.Load(), r)
		}
		for says, checks := range map[string][]health.Check{
			`duplicate check name "first"`:     {{Name: "new", Run: good}, {Name: "first", Run: good}},
			`duplicate check name "new"`:       {{Name: "new", Run: good}, {Name: "new", Run: good}},
			"a Run function":                   {{Name: "new", Run: good}, {Name: "other"}},
			"65 checks exceed the limit of 64": make([]health.Check, 63),
			`check "new": `:                    {{Name: "new", Run: good, Limits: health.Limits{Rate: 2}}},
		} {
			if err := m.Add(checks...); !errors.Is(err, hawser.ErrInvalid) || !strings.Contains(err.Error(), says) || len(m.Report().Checks) != 2 {
				t.Errorf("%v, want %q", err, says)
			}
		}
		closed(t, m)
		if err := m.Add(health.Check{Name: "new", Run: good}); !errors.Is(err, hawser.ErrCanceled) {
			t.Errorf("after Close: %v", err)
		}
	})
}

// Claim: CheckNow runs each check once for all concurrent callers, after any run in flight. The
// report has the new results, even for a hung check.
func TestMonitor_CheckNow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var slow, quick atomic.Int64
		m := start(t, health.Config{Checks: []health.Check{
			{Name: "slow", Interval: time.Hour, Run: func(context.Context) error { slow.Add(1); time.Sleep(time.Second); return nil }},
			{Name: "quick", Interval: time.Hour, Run: func(context.Context) error { quick.Add(1); return errBroken }},
		}})
		synctest.Wait() // wait until the slow check's first run has started
		begin := time.Now()
		var asking sync.WaitGroup
		for range 3 {
			asking.Go(func() {
				r, err := m.CheckNow(t.Context())
				if err != nil || r.Checks[1].Failures != int(quick.Load()) || time.Since(begin) != 2*time.Second {
					t.Errorf("after %v: %+v, %v", time.Since(begin), r, err)
				}
			})
		}
		if asking.Wait(); slow.Load() != 2 {
			t.Errorf("run %d times for three who ask", slow.Load())
		}
		if r, err := m.CheckNow(t.Context(), "quick"); err != nil || slow.Load() != 2 || r.Checks[1].Failures != int(quick.Load()) {
			t.Errorf("%+v, %v", r, err)
		}
		if _, err := m.CheckNow(t.Context(), "quick", "thick"); !errors.Is(err, hawser.ErrInvalid) || !strings.Contains(err.Error(), `"thick"`) {
			t.Errorf("an unknown one: %v", err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		if _, err := m.CheckNow(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("when its context ends: %v", err)
		}
		asking.Go(func() {
			if _, err := m.CheckNow(t.Context()); !errors.Is(err, hawser.ErrCanceled) {
				t.Errorf("during Close: %v", err)
			}
		})
		synctest.Wait()
		if err := m.Close(); err != nil {
			t.Error(err)
		}
		asking.Wait()
		if _, err := m.CheckNow(t.Context()); !errors.Is(err, hawser.ErrCanceled) {
			t.Errorf("after Close: %v", err)
		}
	})
}

// Claim: a run's metrics stay in the report until the next run, whether it passed or failed. There
// are at most 16, and values that JSON cannot encode are dropped.
func TestMeasured(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var runs atomic.Int64
		m := start(t, health.Config{Checks: []health.Check{{Name: "queue", Run: func(ctx context.Context) error {
			if runs.Add(1) > 1 {
				for i := range 20 {
					health.Measured(ctx, strings.Repeat("n", i+1), float64(i))
				}
				return nil
			}
			health.Measured(ctx, "length", 7)
			health.Measured(ctx, "length", 8)
			health.Measured(ctx, "mean", math.NaN())
			health.Measured(ctx, "", 1)
			health.Measured(ctx, strings.Repeat("n", 65), 1)
			return errBroken
		}}}})
		defer closed(t, m)
		synctest.Wait()
		if c := m.Report().Checks[0]; c.Failures != 1 || !reflect.DeepEqual(c.Metrics, map[string]float64{"length": 8}) {
			t.Errorf("%+v", c)
		}
		r, err := m.CheckNow(t.Context())
		if err != nil || len(r.Checks[0].Metrics) != 16 {
			t.Errorf("%+v, %v", r, err)
		}
		health.Measured(t.Context(), "outside", 1)
	})
}
