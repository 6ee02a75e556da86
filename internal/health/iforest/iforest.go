// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package iforest implements the isolation forest (Liu, Ting and Zhou, "Isolation Forest", ICDM
// 2008) that client/anomaly and the leader use to detect anomalous metric vectors. It has no clock
// or goroutine. The same seed and vectors give the same forest on machines of the same
// architecture.
//
// It differs from the paper in these ways:
//   - Path lengths use exact harmonic numbers.
//   - A split uses only a metric that varies within the node.
//   - A value is novel if its distance from the training range exceeds the width of that range. A
//     vector with a novel value is always an anomaly, because no tree splits on a constant metric.
//   - The threshold comes from out-of-bag scores, because training vectors score too low in their
//     own trees.
//   - A metric is a cause of an anomaly if replacing its value with the median lowers the score.
//
// Splits are parallel to the axes, so regions between two clusters of vectors can look normal.
package iforest

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
)

const (
	// MaxSubsample is the maximum number of vectors per tree.
	MaxSubsample = 1024
	// maxCauses is the maximum number of metrics reported for one anomaly.
	maxCauses = 5
)

// Config configures training. All fields except Seed are required; see anomaly.Config.
type Config struct {
	Metrics                    []string
	MinTrain, Trees, Subsample int
	Contamination              float64
	Seed                       uint64
}

// Verdict is the evaluation of one vector; see anomaly.Verdict.
type Verdict struct {
	Score, Threshold float64
	Anomaly          bool
	Causes           []Cause
}

// Cause is a metric that makes a vector anomalous; see anomaly.Cause.
type Cause struct {
	Metric              string
	Value, Median, Drop float64
}

// Why describes the main cause of an anomaly. It returns "" for a normal vector.
func (v Verdict) Why() string {
	switch {
	case !v.Anomaly:
		return ""
	case len(v.Causes) == 0:
		return "no metric alone"
	}
	c := v.Causes[0]
	return fmt.Sprintf("%s is %.6g, its median %.6g", c.Metric, c.Value, c.Median)
}

// Forest is a trained isolation forest. It is immutable.
type Forest struct {
	names []string // the metric names, in vector order
	trees []tree
	// scale is the total path length, over all trees, that gives a score of 0.5.
	scale float64
	// threshold is the score above which a vector is anomalous. It is chosen so that at most the
	// fraction Contamination of future vectors should exceed it.
	threshold float64
	medians   []float64 // the median of each metric
	ranges    []span    // the expected range of each metric; a value outside it counts as novel
}

// span is a range of values, both ends included.
type span struct{ low, high float64 }

// unbounded is the expected range for a metric with too few training values, so that no value of it
// counts as unusual.
var unbounded = span{math.Inf(-1), math.Inf(1)}

// Train builds a forest from concatenated vectors of len(cfg.Metrics) values each. Missing values
// are NaN. number distinguishes forests with the same seed.
func Train(cfg Config, vectors []float64, number uint64) *Forest {
	width := len(cfg.Metrics)
	count := len(vectors) / width
	known := fillMissing(vectors, width, min(cfg.MinTrain, count), rand.New(rand.NewPCG(cfg.Seed, ^number)))
	sample := min(cfg.Subsample, max(2, count*4/5)) // leave some vectors out of every tree, for out-of-bag scores
	g := newTreeBuilder(vectors, width, sample, rand.New(rand.NewPCG(cfg.Seed, number)))
	f := &Forest{names: cfg.Metrics, trees: make([]tree, cfg.Trees), scale: float64(cfg.Trees) * averagePaths[sample], medians: medians(vectors, width)}
	paths, treeCounts := make([]float64, count), make([]float64, count)
	for i := range f.trees {
		f.trees[i] = g.grow()
		for _, row := range g.rows[sample:] {
			paths[row] += f.trees[i].path(vectors[int(row)*width : (int(row)+1)*width])
			treeCounts[row]++
		}
	}
	f.threshold = threshold(cfg.Contamination, f.scores(vectors, paths, treeCounts, averagePaths[sample]))
	f.ranges = ranges(vectors, width, known)
	return f
}

// Metrics returns the metric names in vector order. The caller must not modify them.
func (f *Forest) Metrics() []string { return f.names }

// Evaluate evaluates a vector, which must have at least one value per metric. A NaN is a missing value
// and is replaced by the median. A vector with a value far outside the training range is always an
// anomaly.
func (f *Forest) Evaluate(vector []float64) Verdict {
	if slices.ContainsFunc(vector, math.IsNaN) {
		vector = slices.Clone(vector)
		for i, median := range f.medians {
			if math.IsNaN(vector[i]) {
				vector[i] = median
			}
		}
	}
	v := Verdict{Score: f.score(vector), Threshold: f.threshold}
	if v.Anomaly = v.Score > v.Threshold || f.countNovel(vector) > 0; v.Anomaly {
		v.Causes = f.causes(f.names, vector, v.Score)
	}
	return v
}

// countNovel counts the values of vector that are outside f.ranges.
func (f *Forest) countNovel(vector []float64) (novel int) {
	for i, r := range f.ranges {
		if vector[i] < r.low || vector[i] > r.high {
			novel++
		}
	}
	return novel
}

// scores returns each training vector's out-of-bag score, using only the trees that were not built
// from it. The other trees would score it lower than a future vector.
func (f *Forest) scores(vectors, paths, treeCounts []float64, average float64) []float64 {
	width := len(f.medians)
	scores := make([]float64, len(paths))
	for i := range scores {
		if treeCounts[i] == 0 {
			scores[i] = f.score(vectors[i*width : (i+1)*width])
			continue
		}
		scores[i] = math.Exp2(-paths[i] / (treeCounts[i] * average))
	}
	return scores
}

// threshold returns the score above which a vector is anomalous, so that at most the fraction part
// of future vectors should exceed it. It sorts scores in place. The scores are only a sample, so
// threshold applies a one-sided 95% confidence margin. For example, a score that 10 of 100 samples
// exceed may be exceeded by 15% of all vectors.
func threshold(part float64, scores []float64) float64 {
	const quantile, rounding = 1.645, 1e-9
	slices.Sort(scores)
	n := float64(len(scores))
	if part*n < 1 { // there are too few training scores to estimate the quantile, and a normal vector may exceed them all, so set the threshold well above the highest
		return (1 + scores[len(scores)-1]) / 2
	}
	above := int(max(0, part*n-quantile*math.Sqrt(n*part*(1-part))))
	return scores[len(scores)-1-above] + rounding
}

// fillMissing replaces missing values and reports which metrics have enough values. For those
// metrics it draws replacements from the present values. It sets the other metrics to 0, so that no
// tree splits on them.
func fillMissing(vectors []float64, width, enough int, random *rand.Rand) (known []bool) {
	known = make([]bool, width)
	var values []float64
	for metric := range known {
		values = values[:0]
		for i := metric; i < len(vectors); i += width {
			if !math.IsNaN(vectors[i]) {
				values = append(values, vectors[i])
			}
		}
		known[metric] = len(values) >= enough
		if len(values)*width == len(vectors) {
			continue
		}
		for i := metric; i < len(vectors); i += width {
			switch {
			case !known[metric]:
				vectors[i] = 0
			case math.IsNaN(vectors[i]):
				vectors[i] = values[random.IntN(len(values))]
			}
		}
	}
	return known
}

// ranges returns each metric's expected range: the observed range, extended by its own width on
// both sides. For a constant metric, every other value is novel.
func ranges(vectors []float64, width int, known []bool) []span {
	found := make([]span, width)
	for metric := range found {
		if !known[metric] {
			found[metric] = unbounded
			continue
		}
		low, high := vectors[metric], vectors[metric]
		for i := metric; i < len(vectors); i += width {
			low, high = min(low, vectors[i]), max(high, vectors[i])
		}
		found[metric] = span{low - (high - low), high + (high - low)}
	}
	return found
}

// score returns the anomaly score from equation 2 of the Isolation Forest paper: 2 to the power of
// -E(h(x)) / c(n). It lies between 0 and 1: near 1 for easily isolated vectors, 0.5 for average
// path lengths, and lower in dense regions. The trees cannot detect values far outside the training
// range, so a vector with k such values counts as having a path of length 1/k.
func (f *Forest) score(vector []float64) float64 {
	if novel := f.countNovel(vector); novel > 0 {
		return math.Exp2(-float64(len(f.trees)) / (float64(novel) * f.scale))
	}
	sum := 0.0
	for _, t := range f.trees {
		sum += t.path(vector)
	}
	return math.Exp2(-sum / f.scale)
}

// causes returns the metrics that make a vector anomalous, strongest first.
func (f *Forest) causes(names []string, vector []float64, score float64) []Cause {
	var causes []Cause
	changed := slices.Clone(vector)
	for i, median := range f.medians {
		value := vector[i]
		changed[i] = median
		if drop := score - f.score(changed); drop > 0 {
			causes = append(causes, Cause{Metric: names[i], Value: value, Median: median, Drop: drop})
		}
		changed[i] = value
	}
	slices.SortStableFunc(causes, func(a, b Cause) int { return cmp.Compare(b.Drop, a.Drop) })
	return slices.Clip(causes[:min(len(causes), maxCauses)])
}

// medians returns the median of each metric, using the upper middle value for an even count.
func medians(vectors []float64, width int) []float64 {
	found := make([]float64, width)
	values := make([]float64, len(vectors)/width)
	for metric := range found {
		for row := range values {
			values[row] = vectors[row*width+metric]
		}
		slices.Sort(values)
		found[metric] = values[len(values)/2]
	}
	return found
}

// Table converts metric sets, oldest first, to concatenated vectors and their metric names. If
// there are more than limit names, it prefers those in the newest sets.
func Table(sets []map[string]float64, limit int) (metrics []string, vectors []float64) {
	for _, set := range slices.Backward(sets) {
		for _, name := range slices.Sorted(maps.Keys(set)) {
			if len(metrics) < limit && !slices.Contains(metrics, name) {
				metrics = append(metrics, name)
			}
		}
	}
	for _, set := range sets {
		vectors = AppendVector(vectors, metrics, set)
	}
	return metrics, vectors
}

// AppendVector appends the value that set has for each name in metrics, in that order. It appends
// NaN for a missing value.
func AppendVector(dst []float64, metrics []string, set map[string]float64) []float64 {
	for _, name := range metrics {
		value, ok := set[name]
		if !ok {
			value = math.NaN()
		}
		dst = append(dst, value)
	}
	return dst
}
