// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package health

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"net/http"
	"net/url"
	"runtime"
	"runtime/metrics"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/proc/procfs"
)

// Check is a health check that a [Monitor] runs periodically.
type Check struct {
	// Name identifies the check and must be unique. Required.
	Name string
	// Run returns nil if the check passes. It must return when its context ends. It may call
	// [Measured] to add metrics to the result. Required.
	Run func(context.Context) error
	// Interval is the time between runs. The default is 10 s. After a failed run, the default is 5
	// s until the check either passes or is declared failing. The first run starts at once.
	Interval time.Duration
	// Timeout limits each run. A run that exceeds it fails, and its context ends. The default is 10
	// s.
	Timeout time.Duration
	// Limits determine when the results count as a failure. Limits.Window defaults to 30 intervals.
	Limits Limits
	// ReadyOnly makes a failing check affect readiness but not health. Use it for external
	// dependencies: an unresponsive model is no reason to restart the agent that calls it.
	ReadyOnly bool
}

// Goroutines returns a check that fails when there are more than limit goroutines.
func Goroutines(limit int) func(context.Context) error {
	return func(ctx context.Context) error {
		n := runtime.NumGoroutine()
		Measured(ctx, "goroutines", float64(n))
		if n > limit {
			return fmt.Errorf("%d goroutines exceed the limit of %d", n, limit)
		}
		return nil
	}
}

// maxBody limits the bytes read from a response.
const maxBody = 64 << 10

// HTTP returns a check that requests address and fails unless the response has the given status, or
// any 2xx status if status is 0. It reads up to 64 KiB of the body, which counts toward the
// response time. Each run opens its own connection if the transport is an *http.Transport. Errors
// omit the address, because it may contain a secret.
//
// If client is nil, the check uses a default client that follows no redirects. Any other client is
// not modified, and keeps its own redirect policy.
func HTTP(client *http.Client, address string, status int) func(context.Context) error {
	if client == nil {
		client = &http.Client{CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	}
	client = isolatedClient(client)
	return func(ctx context.Context) error {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, http.NoBody)
		if err != nil {
			return errors.New("invalid URL")
		}
		request.Close = true
		answer, err := client.Do(request)
		if err != nil {
			if outer, ok := errors.AsType[*url.Error](err); ok {
				return outer.Err // omit the URL, which may contain a secret
			}
			return err
		}
		defer func() { _ = answer.Body.Close() }()
		if answer.StatusCode != status && (status != 0 || answer.StatusCode < 200 || answer.StatusCode > 299) {
			return fmt.Errorf("status %s", answer.Status)
		}
		_, err = io.Copy(io.Discard, io.LimitReader(answer.Body, maxBody))
		return err
	}
}

// isolatedClient returns a copy of client that shares no connections with it, so that a check never
// takes an idle connection from the agent. A transport other than *http.Transport is shared
// unchanged.
func isolatedClient(client *http.Client) *http.Client {
	own := *client
	base := own.Transport
	if base == nil {
		base = http.DefaultTransport
	}
	if t, ok := base.(*http.Transport); ok {
		t = t.Clone()
		t.DisableKeepAlives = true
		own.Transport = t
	}
	return &own
}

// Memory returns a check that fails when the Go runtime holds more than limit bytes. Like
// GOMEMLIMIT, it counts the memory obtained from the system minus the memory released. It does not
// count memory of C code or of mappings. The check does not stop the world, and takes microseconds.
func Memory(limit uint64) func(context.Context) error {
	return func(ctx context.Context) error {
		held := held()
		Measured(ctx, "bytes", float64(held))
		if held > limit {
			return fmt.Errorf("%d MiB in use exceed the limit of %d MiB", held>>20, limit>>20)
		}
		return nil
	}
}

// held returns the bytes of memory that the Go runtime currently holds.
func held() uint64 {
	samples := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	metrics.Read(samples)
	for _, s := range samples {
		if s.Value.Kind() != metrics.KindUint64 {
			return 0 // the runtime does not support the metric
		}
	}
	return samples[0].Value.Uint64() - samples[1].Value.Uint64()
}

// MemoryShare returns a check that fails when more than the given fraction of the memory is in use,
// for example 0.9.
//
// In a container or another cgroup with a memory limit, the check compares the usage of all
// processes in the cgroup with that limit, at which the kernel would kill a process. The page cache
// does not count as usage. Without a limit, the check compares the Go runtime's memory (see
// [Memory]) with the machine's memory. If neither the limit nor the machine's memory is known, as
// on systems other than Linux, the check never fails.
func MemoryShare(share float64) func(context.Context) error {
	return memoryShare(share, "/")
}

// memoryShare implements MemoryShare, reading the kernel's files under root.
func memoryShare(share float64, root string) func(context.Context) error {
	return func(ctx context.Context) error {
		if !(share > 0 && share <= 1) {
			return fmt.Errorf("the share is %v, but must be above 0 and at most 1", share)
		}
		m := procfs.Files(root).GroupOf("self").Memory()
		of, taken, limit := "container's", m.Used, m.Limit
		if !m.IsBounded {
			of, taken = "machine's", held()
		}
		Measured(ctx, "bytes", float64(taken))
		if limit == 0 {
			return nil
		}
		Measured(ctx, "share", float64(taken)/float64(limit))
		if float64(taken) > share*float64(limit) {
			return fmt.Errorf("%d of the %s %d MiB are in use, more than %g %%", taken>>20, of, limit>>20, 100*share)
		}
		return nil
	}
}

// Measured adds a metric to the result of the current run. Call it from [Check].Run with the run's
// context. The report shows the metric whether the run passes or fails. The last value for a name
// wins. A run has at most 16 metrics, with names of up to 64 bytes. Other metrics and non-finite
// values are dropped. Outside a check, Measured does nothing.
func Measured(ctx context.Context, metric string, value float64) {
	if n, ok := ctx.Value(runMetricsKey{}).(*runMetrics); ok {
		n.set(metric, value)
	}
}

type runMetricsKey struct{}

// runMetrics holds the metrics of one run. A check that overruns its timeout may write them while
// they are being read.
type runMetrics struct {
	mu      sync.Mutex
	metrics map[string]float64
}

func (n *runMetrics) set(metric string, value float64) {
	if metric == "" || len(metric) > hawser.MaxMetricName || math.IsNaN(value) || math.IsInf(value, 0) {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if _, known := n.metrics[metric]; !known && len(n.metrics) == hawser.MaxMetrics {
		return
	}
	if n.metrics == nil {
		n.metrics = map[string]float64{}
	}
	n.metrics[metric] = value
}

func (n *runMetrics) copy() map[string]float64 {
	n.mu.Lock()
	defer n.mu.Unlock()
	return maps.Clone(n.metrics)
}
