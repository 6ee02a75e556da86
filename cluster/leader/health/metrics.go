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
	// The leader needs at least 50 sets of metrics from an agent before it scores that agent's
	// metrics. It retrains the agent's isolation forest after every 25 sets.
	minSets, retrainInterval = 50, 25
	// These constants determine the size of one isolation forest, which takes 64 KiB, and the
	// number of cached forests.
	trees, subsample, maxForests = 32, 64, 512
	// contamination is the expected fraction of an agent's sets of metrics that are anomalous. It
	// is low, so that a healthy agent is not reported.
	contamination = 0.001
	// lasting is the threshold for a permanent change in an agent's metrics. If at least 1/lasting
	// of the agent's sets of metrics are anomalous, those sets are treated as the new normal and
	// included in training.
	lasting = 10
	// tail and extreme define outliers. A metric's normal range excludes the lowest and highest
	// 1/tail of its values. A value is an outlier if it lies outside that range by more than
	// extreme times the range's width.
	tail, extreme = 20, 5
)

// Forests detects anomalous metrics with one isolation forest per agent. The forests are trained
// only on metrics stored in the state machine, so a new leader is as accurate as the old one. The
// zero value is ready to use. It is safe for concurrent use.
type Forests struct {
	mu    sync.Mutex
	cache map[hawser.AgentID]cachedForest
}

// cachedForest is an agent's trained isolation forest. It also records the start time and the
// length of the series of metrics that the forest was trained on, so that an outdated forest can be
// detected.
type cachedForest struct {
	forest *iforest.Forest
	begun  int64
	count  uint64
}

// Evaluate scores each set of an agent's metrics for anomalies. It returns one verdict per set, and
// the command that stores the sets.
func (f *Forests) Evaluate(view *stored.Tx, agent hawser.AgentID, sets []map[string]float64) ([]hawser.MetricVerdict, *metric.Observe, error) {
	forest, err := f.forestFor(view, agent)
	if err != nil {
		return nil, nil, err
	}
	verdicts, c := make([]hawser.MetricVerdict, len(sets)), &metric.Observe{Agent: agent}
	for i, set := range sets {
		var v iforest.Verdict
		if forest != nil {
			v = forest.Evaluate(iforest.AppendVector(nil, forest.Metrics(), set))
		}
		verdicts[i] = hawser.MetricVerdict{Judged: forest != nil, Odd: v.Why()}
		if v.Anomaly && severity(v) >= c.Far {
			c.Why, c.Far = v.Why(), severity(v)
		}
		c.Sets = append(c.Sets, metric.Set{Odd: v.Anomaly, Values: set})
	}
	return verdicts, c, nil
}

// severity returns the severity of an anomaly. It takes the first metric that v lists as a cause,
// and computes that metric's relative deviation from its median. It returns the bits of the float,
// which for positive numbers sort in numeric order.
func severity(v iforest.Verdict) uint64 {
	if len(v.Causes) == 0 {
		return 0
	}
	c := v.Causes[0]
	return math.Float64bits(math.Abs((c.Value - c.Median) / cmp.Or(c.Median, 1)))
}

// forestFor returns the isolation forest of an agent, or nil if the agent has reported too few sets
// of metrics.
func (f *Forests) forestFor(view *stored.Tx, agent hawser.AgentID) (*iforest.Forest, error) {
	series, err := metric.Of(view, agent)
	if err != nil || series.Count < minSets {
		return nil, err
	}
	f.mu.Lock()
	m, ok := f.cache[agent]
	f.mu.Unlock()
	if ok && m.begun == series.Begun && series.Count < m.count+retrainInterval {
		return m.forest, nil
	}
	usual, err := Usual(view, agent)
	if err != nil {
		return nil, err
	}
	names, vectors := iforest.Table(usual, hawser.MaxSetMetrics)
	if len(names) == 0 {
		return nil, nil //nolint:nilnil // an agent may have no isolation forest yet, which is not an error
	}
	cfg := iforest.Config{Metrics: names, MinTrain: minSets, Trees: trees, Subsample: subsample, Contamination: contamination}
	m = cachedForest{iforest.Train(cfg, vectors, series.Count), series.Begun, series.Count}
	f.keep(agent, m)
	return m.forest, nil
}

// keep caches an agent's isolation forest. If the cache is full, it evicts an arbitrary forest.
func (f *Forests) keep(agent hawser.AgentID, m cachedForest) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.cache == nil {
		f.cache = map[hawser.AgentID]cachedForest{}
	}
	delete(f.cache, agent)
	for other := range f.cache {
		if len(f.cache) < maxForests {
			break
		}
		delete(f.cache, other)
	}
	f.cache[agent] = m
}

// Usual returns the sets of metrics on which an agent's isolation forest is trained, oldest first.
// It omits anomalous sets while they are rare, because one outlier would otherwise mask the next.
// It includes them once they are frequent, so that a lasting change becomes the new normal.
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

// extremes returns a predicate that reports whether a set of metrics is an extreme outlier, such as
// a slow first call. The predicate is needed for an agent's first sets, which were stored before an
// isolation forest existed to score them.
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

// detectAnomalousMetrics detects an agent that reported an anomalous set of metrics within the last hour.
func detectAnomalousMetrics(h History) (hawser.Finding, bool) {
	s := &h.Metrics
	if !s.IsAnomalous(h.Now.UnixNano()) {
		return hawser.Finding{}, false
	}
	what := s.Why
	if s.Odd > 1 {
		what = fmt.Sprintf("%d sets of metrics were anomalous, most recently: %s", s.Odd, s.Why)
	}
	if s.Worst != s.Why {
		what += "; the most anomalous: " + s.Worst
	}
	return hawser.Finding{Detector: hawser.DetectorMetrics, Since: time.Unix(0, s.OddSince), What: what}, true
}
