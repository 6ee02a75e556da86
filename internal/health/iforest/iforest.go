// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package iforest

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
)

const (
	// MaxSubsample is the most vectors of a tree.
	MaxSubsample = 1024
	// maxCauses is how many metrics are named for one anomaly.
	maxCauses = 5
)

// Config says how a forest is made. All fields except Seed are required; anomaly.Config explains them.
type Config struct {
	Metrics                    []string
	MinTrain, Trees, Subsample int
	Contamination              float64
	Seed                       uint64
}

// Verdict is what a forest finds of one vector; anomaly.Verdict explains the fields.
type Verdict struct {
	Score, Threshold float64
	Anomaly          bool
	Causes           []Cause
}

// Cause is a metric that makes a vector odd; anomaly.Cause explains the fields.
type Cause struct {
	Metric              string
	Value, Median, Drop float64
}

// Why says in words what makes a vector odd, "" if it is not odd.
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

// Forest is what was learned from some vectors. It does not change.
type Forest struct {
	names []string // of the metrics
	trees []tree
	// scale is the sum of the paths of a vector whose score is one half.
	scale float64
	// threshold is the score above which no more than the contamination is to lie of what
	// comes.
	threshold float64
	medians   []float64 // by metric
	ranges    []span    // by metric, of values that are not new
}

// span is a range of values, both ends included.
type span struct{ low, high float64 }

// anything is the span of a metric that had too few values.
var anything = span{math.Inf(-1), math.Inf(1)}

// Train makes a forest of vectors that follow each other, len(cfg.Metrics) values
// each; a value that is missing is NaN. The number tells it from other forests of the same
// seed.
func Train(cfg Config, vectors []float64, number uint64) *Forest {
	width := len(cfg.Metrics)
	count := len(vectors) / width
	known := complete(vectors, width, min(cfg.MinTrain, count), rand.New(rand.NewPCG(cfg.Seed, ^number)))
	sample := min(cfg.Subsample, max(2, count*4/5)) // every tree leaves some out, who judge it
	g := newGrower(vectors, width, sample, rand.New(rand.NewPCG(cfg.Seed, number)))
	f := &Forest{names: cfg.Metrics, trees: make([]tree, cfg.Trees), scale: float64(cfg.Trees) * averagePaths[sample], medians: medians(vectors, width)}
	paths, judges := make([]float64, count), make([]float64, count)
	for i := range f.trees {
		f.trees[i] = g.grow()
		for _, row := range g.rows[sample:] {
			paths[row] += f.trees[i].path(vectors[int(row)*width : (int(row)+1)*width])
			judges[row]++
		}
	}
	f.threshold = threshold(cfg.Contamination, f.scores(vectors, paths, judges, averagePaths[sample]))
	f.ranges = ranges(vectors, width, known)
	return f
}

// Metrics returns the names of the values of a vector. Do not change them.
func (f *Forest) Metrics() []string { return f.names }

// Judge judges a vector, which has a value for each metric at least. NaN is a value that is missing,
// and counts as usual. A vector with a value that is new is always an anomaly.
func (f *Forest) Judge(vector []float64) Verdict {
	if slices.ContainsFunc(vector, math.IsNaN) {
		vector = slices.Clone(vector)
		for i, median := range f.medians {
			if math.IsNaN(vector[i]) {
				vector[i] = median
			}
		}
	}
	v := Verdict{Score: f.score(vector), Threshold: f.threshold}
	if v.Anomaly = v.Score > v.Threshold || f.news(vector) > 0; v.Anomaly {
		v.Causes = f.causes(f.names, vector, v.Score)
	}
	return v
}

// news counts the values of a vector that are new.
func (f *Forest) news(vector []float64) (news int) {
	for i, r := range f.ranges {
		if vector[i] < r.low || vector[i] > r.high {
			news++
		}
	}
	return news
}

// scores returns the score of each vector by the trees that do not know it, as of one that is
// yet to come: by those that do it would be lower.
func (f *Forest) scores(vectors, paths, judges []float64, average float64) []float64 {
	width := len(f.medians)
	scores := make([]float64, len(paths))
	for i := range scores {
		if judges[i] == 0 {
			scores[i] = f.score(vectors[i*width : (i+1)*width])
			continue
		}
		scores[i] = math.Exp2(-paths[i] / (judges[i] * average))
	}
	return scores
}

// threshold returns a score above which at most a part of what is to come lies, by the scores
// of what came, which it sorts. These are a sample: of 100 vectors 10 may lie above the score
// of which in truth 15 % do. So fewer may than the part, by the 95 % quantile of the normal
// distribution.
func threshold(part float64, scores []float64) float64 {
	const quantile, rounding = 1.645, 1e-9
	slices.Sort(scores)
	n := float64(len(scores))
	if part*n < 1 { // one of what is to come may lie above all of them: only what is far above counts
		return (1 + scores[len(scores)-1]) / 2
	}
	above := int(max(0, part*n-quantile*math.Sqrt(n*part*(1-part))))
	return scores[len(scores)-1-above] + rounding
}

// complete puts something in place of the values that are missing, and reports which metrics
// are known: those that have enough values. Of these the missing ones are drawn from the
// others; the others are 0 throughout, so that no tree splits by them.
func complete(vectors []float64, width, enough int, random *rand.Rand) (known []bool) {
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

// ranges returns what is not new of each metric: what lies no farther from the values that it
// had than these from each other. Of one that was always the same everything else is new.
func ranges(vectors []float64, width int, known []bool) []span {
	found := make([]span, width)
	for metric := range found {
		if !known[metric] {
			found[metric] = anything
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

// score returns the anomaly score of the paper, equation 2: 2 to the power of
// -E(h(x)) / c(n). It is above 0 and below 1: near 1 for what is soon alone, one half
// where paths are as long as the average, and below it where vectors lie close. Trees know
// nothing of values that are new: by such a metric one split would do, by more of them less.
func (f *Forest) score(vector []float64) float64 {
	if news := f.news(vector); news > 0 {
		return math.Exp2(-float64(len(f.trees)) / (float64(news) * f.scale))
	}
	sum := 0.0
	for _, t := range f.trees {
		sum += t.path(vector)
	}
	return math.Exp2(-sum / f.scale)
}

// causes returns the metrics that make a vector odd, those that do most first.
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

// medians returns the median of each metric; of an even number of values, the greater
// of the two in the middle.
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
