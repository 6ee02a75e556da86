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
	// Step is the time that one data point of the trend covers. Each point's interval starts at a
	// multiple of Step, so that the points of all nodes line up.
	Step           = 5 * time.Minute
	trendRetention = 24 * time.Hour
)

// Config configures a [Recorder]. All fields are required.
type Config struct {
	FS   disk.FS
	Path string
	// Disk returns the bytes that the node's state and log occupy, and the free bytes. 0 means
	// unknown.
	Disk   func() (used, free uint64)
	Logger *slog.Logger
}

// Recorder records the trend points of one node. It is safe for concurrent use.
type Recorder struct {
	cfg Config

	mu        sync.Mutex             // guards the fields below
	closed    []*hawserv1.TrendPoint // the points of finished intervals; the slice is replaced, never modified
	stepStart time.Time              // start of the interval that the current point covers
	saves     *histogram.Histogram   // save latencies of the interval that the current point covers
}

// Open returns a Recorder that starts with the points in its file.
func Open(cfg Config) *Recorder {
	var kept hawserv1.TrendResponse
	data, err := disk.ReadFile(cfg.FS, cfg.Path)
	if err == nil {
		err = proto.Unmarshal(data, &kept)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		cfg.Logger.Warn("failed to read the data file of the 24-hour charts; starting with empty charts", "file", cfg.Path, "error", err)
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

// Points returns the data points of the last day, oldest first. The last point covers the current,
// unfinished interval.
func (r *Recorder) Points() []*hawserv1.TrendPoint { return r.points(false) }

// points returns the data points of the last day. If closeStep is true, it also ends the current
// point's interval and starts a new one.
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

// Run calls [Recorder.Flush] at the end of each data point's interval, until ctx ends.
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

// Flush writes all points to the file. It must not be called concurrently with Run.
func (r *Recorder) Flush() {
	data, err := proto.Marshal(&hawserv1.TrendResponse{Points: r.points(true)})
	if err == nil {
		err = disk.WriteFile(r.cfg.FS, r.cfg.Path, data)
	}
	if err != nil {
		r.cfg.Logger.Warn("failed to write the data file of the 24-hour charts; the charts may not survive a restart", "file", r.cfg.Path, "error", err)
	}
}

// Merge combines the lists into one new point per time interval of the last day, oldest first. It
// adds up the saves, and takes the worst value of every other field.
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
