// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package health

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/metric"
	stored "github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/health/iforest"
)

const (
	// A verdict needs leastSets sets. The leader trains a new forest every relearning sets.
	leastSets, relearning = 50, 25
	// trees of subsample sets each take 64 KiB, and maxForests are kept.
	trees, subsample, maxForests = 32, 64, 512
	// contamination is low: an agent that does well is to stand in no list.
	contamination = 0.001
	// lasting: odd sets are learned from when one set in so many is odd.
	lasting = 10
	// The bulk of a metric leaves out one value in tail at each end. A value is extreme if it lies
	// so many times the width of the bulk outside of it.
	tail, extreme = 20, 5
)

// Forests judges sets of metrics by the sets that the machine keeps. It holds only what can be made
// of those again, so a new leader judges as well as the old one. The zero value is ready. Safe for
// concurrent use.
type Forests struct {
	mu   sync.Mutex
	made map[hawser.AgentID]made
}

// made is a cached forest, with Begun and Count of the series that it was trained on.
type made struct {
	forest *iforest.Forest
	begun  int64
	count  uint64
}

// Judge returns a verdict for each set, and the command that keeps the sets.
func (f *Forests) Judge(view *stored.Tx, agent hawser.AgentID, sets []map[string]float64) ([]hawser.MetricVerdict, *metric.Observe, error) {
	judge, err := f.of(view, agent)
	if err != nil {
		return nil, nil, err
	}
	verdicts, c := make([]hawser.MetricVerdict, len(sets)), &metric.Observe{Agent: agent}
	for i, set := range sets {
		var v iforest.Verdict
		if judge != nil {
			v = judge.Judge(iforest.AppendVector(nil, judge.Metrics(), set))
		}
		verdicts[i] = hawser.MetricVerdict{Judged: judge != nil, Odd: v.Why()}
		if v.Anomaly && far(v) >= c.Far {
			c.Why, c.Far = v.Why(), far(v)
		}
		c.Sets = append(c.Sets, metric.Set{Odd: v.Anomaly, Values: set})
	}
	return verdicts, c, nil
}

// far says how odd a set is, by how many times its median the first cause is off. The bits of
// positive numbers have the order of the numbers.
func far(v iforest.Verdict) uint64 {
	if len(v.Causes) == 0 {
		return 0
	}
	c := v.Causes[0]
	return math.Float64bits(math.Abs((c.Value - c.Median) / cmp.Or(c.Median, 1)))
}

// of returns the forest of an agent, nil if the agent has too few sets.
func (f *Forests) of(view *stored.Tx, agent hawser.AgentID) (*iforest.Forest, error) {
	series, err := metric.Of(view, agent)
	if err != nil || series.Count < leastSets {
		return nil, err
	}
	f.mu.Lock()
	m, ok := f.made[agent]
	f.mu.Unlock()
	if ok && m.begun == series.Begun && series.Count < m.count+relearning {
		return m.forest, nil
	}
	usual, err := Usual(view, agent)
	if err != nil {
		return nil, err
	}
	names, vectors := iforest.Table(usual, hawser.MaxSetMetrics)
	if len(names) == 0 {
		return nil, nil //nolint:nilnil // no forest is no error
	}
	cfg := iforest.Config{Metrics: names, MinTrain: leastSets, Trees: trees, Subsample: subsample, Contamination: contamination}
	m = made{iforest.Train(cfg, vectors, series.Count), series.Begun, series.Count}
	f.keep(agent, m)
	return m.forest, nil
}

// keep keeps a forest, in place of any other one if there are enough.
func (f *Forests) keep(agent hawser.AgentID, m made) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.made == nil {
		f.made = map[hawser.AgentID]made{}
	}
	delete(f.made, agent)
	for other := range f.made {
		if len(f.made) < maxForests {
			break
		}
		delete(f.made, other)
	}
	f.made[agent] = m
}

// Usual returns the sets of an agent that are learned from, the oldest first. Rare odd sets are
// left out, or one outlier would hide the next. A change that lasts becomes usual.
func Usual(view *stored.Tx, agent hawser.AgentID) ([]map[string]float64, error) {
	sets, err := metric.Sets(view, agent)
	var all, usual []map[string]float64
	isExtreme := extremes(sets)
	for _, set := range sets {
		if all = append(all, set.Values); !set.Odd && !isExtreme(set) {
			usual = append(usual, set.Values)
		}
	}
	if lasting*(len(all)-len(usual)) >= len(all) {
		return all, err
	}
	return usual, err
}

// extremes returns what finds outliers that nobody has judged, such as a slow first call.
func extremes(sets []metric.Set) func(metric.Set) bool {
	sorted := map[string][]float64{}
	for _, set := range sets {
		for name, value := range set.Values {
			sorted[name] = append(sorted[name], value)
		}
	}
	for _, values := range sorted {
		slices.Sort(values)
	}
	return func(set metric.Set) bool {
		for name, value := range set.Values {
			values := sorted[name]
			low, high := values[len(values)/tail], values[len(values)-1-len(values)/tail]
			if margin := extreme * (high - low); value < low-margin || value > high+margin {
				return true
			}
		}
		return false
	}
}

// odd is an agent that has had an odd set of metrics within the last hour.
func odd(h History) (hawser.Finding, bool) {
	s := &h.Metrics
	if !s.IsOdd(h.Now.UnixNano()) {
		return hawser.Finding{}, false
	}
	what := s.Why
	if s.Odd > 1 {
		what = fmt.Sprintf("%d sets of metrics were odd, the last one: %s", s.Odd, s.Why)
	}
	if s.Worst != s.Why {
		what += "; the oddest one: " + s.Worst
	}
	return hawser.Finding{Detector: hawser.DetectorMetrics, Since: time.Unix(0, s.OddSince), What: what}, true
}
