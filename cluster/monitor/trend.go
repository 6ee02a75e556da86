// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package monitor

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/storage/disk"
	"github.com/hawserdb/hawser/internal/telemetry/histogram"
)

const (
	// Step is the time that one point covers. Steps begin at its multiples, so that the points of all nodes match.
	Step           = 5 * time.Minute
	trendRetention = 24 * time.Hour
)

// Config says where a [Recorder] keeps its points. All fields are required.
type Config struct {
	FS   disk.FS
	Path string
	// Disk returns the bytes that the node's state and log take, and the free bytes. 0 means unknown.
	Disk   func() (used, free uint64)
	Logger *slog.Logger
}

// Recorder keeps the points of one node. Its methods may be called from any goroutine.
type Recorder struct {
	cfg Config

	mu        sync.Mutex             // guards what follows
	closed    []*hawserv1.TrendPoint // replaced, never changed
	stepStart time.Time              // of the open step
	saves     *histogram.Histogram   // of the open step
}

// Open returns a Recorder with the points that its file has.
func Open(cfg Config) *Recorder {
	var kept hawserv1.TrendResponse
	data, err := disk.ReadFile(cfg.FS, cfg.Path)
	if err == nil {
		err = proto.Unmarshal(data, &kept)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		cfg.Logger.Warn("the charts of the last day begin anew, because their file cannot be read", "file", cfg.Path, "error", err)
		kept.Reset()
	}
	return &Recorder{cfg: cfg, closed: Merge(kept.GetPoints()), stepStart: time.Now(), saves: &histogram.Histogram{}}
}

// Observe counts a finished call if it is an acknowledged save.
func (r *Recorder) Observe(method string, code hawser.Code, took time.Duration) {
	switch method {
	case hawserv1.State_Save_FullMethodName, hawserv1.State_SaveParts_FullMethodName, hawserv1.State_SaveAll_FullMethodName:
		if code == hawser.CodeOK {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.saves.Add(took)
		}
	}
}

// Points returns the last day, the oldest point first. The last point is the step that is under way.
func (r *Recorder) Points() []*hawserv1.TrendPoint { return r.points(false) }

// points returns the last day. With closes it begins a new step.
func (r *Recorder) points(closeStep bool) []*hawserv1.TrendPoint {
	used, free := r.cfg.Disk()
	r.mu.Lock()
	defer r.mu.Unlock()
	all := Merge(r.closed, []*hawserv1.TrendPoint{{
		UnixSeconds: r.stepStart.Truncate(Step).Unix(), Saves: r.saves.Count(), SaveP99Micros: uint64(r.saves.Quantile(0.99).Microseconds()),
		UsedBytes: used, FreeBytes: free,
	}})
	if closeStep {
		r.closed, r.stepStart, r.saves = all, time.Now(), &histogram.Histogram{}
	}
	return all
}

// Run calls [Recorder.Flush] at the end of each step, until ctx ends.
func (r *Recorder) Run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Until(time.Now().Truncate(Step).Add(Step))):
			r.Flush()
		}
	}
}

// Flush writes all points to the file. Do not call it while Run runs.
func (r *Recorder) Flush() {
	data, err := proto.Marshal(&hawserv1.TrendResponse{Points: r.points(true)})
	if err == nil {
		err = disk.WriteFile(r.cfg.FS, r.cfg.Path, data)
	}
	if err != nil {
		r.cfg.Logger.Warn("the charts of the last day may not survive a restart, because their file cannot be written", "file", r.cfg.Path, "error", err)
	}
}

// Merge returns one new point for each step of the last day that the lists have, the oldest first.
// It adds up the saves, and takes the worst of every other number.
func Merge(lists ...[]*hawserv1.TrendPoint) []*hawserv1.TrendPoint {
	now := time.Now()
	steps := map[int64]*hawserv1.TrendPoint{}
	for _, p := range slices.Concat(lists...) {
		at := time.Unix(p.GetUnixSeconds(), 0).Truncate(Step)
		if at.After(now) || now.Sub(at) >= trendRetention {
			continue
		}
		sum := steps[at.Unix()]
		if sum == nil {
			sum = &hawserv1.TrendPoint{UnixSeconds: at.Unix()}
			steps[at.Unix()] = sum
		}
		sum.Saves += p.GetSaves()
		sum.SaveP99Micros = max(sum.GetSaveP99Micros(), p.GetSaveP99Micros())
		sum.UsedBytes = max(sum.GetUsedBytes(), p.GetUsedBytes())
		if free := p.GetFreeBytes(); free != 0 && (sum.GetFreeBytes() == 0 || free < sum.GetFreeBytes()) {
			sum.FreeBytes = free
		}
	}
	merged := make([]*hawserv1.TrendPoint, 0, len(steps))
	for _, at := range slices.Sorted(maps.Keys(steps)) {
		merged = append(merged, steps[at])
	}
	return merged
}
