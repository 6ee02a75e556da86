// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package anomaly

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/health/iforest"
)

// Limits on a [Config] and on the stored data.
const (
	// MaxWindow is the maximum number of vectors that a detector keeps.
	MaxWindow = 10_000
	// MaxMetrics is the maximum number of values in a vector.
	MaxMetrics = 64
	// maxTrees and maxSubsample limit the size of a forest. The isolation forest paper finds no
	// gain beyond 100 trees of 256 vectors.
	maxTrees, maxSubsample = 1000, iforest.MaxSubsample
)

// Config configures a [Detector]. A zero field selects the stated default.
type Config struct {
	// Metrics names the values of a vector, in order. There may be at most [MaxMetrics] names, all
	// distinct. It may be empty with [Detector.ObserveMap], which adds new names as they appear.
	Metrics []string
	// Window is the number of recent vectors used for training, and of recent verdicts kept. The
	// default and maximum is [MaxWindow].
	Window int
	// MinTrain is the number of vectors needed before scoring starts. The default is 100. It must
	// be between 2 and Window.
	MinTrain int
	// Every is the number of vectors between retrainings. If zero, the detector retrains when a
	// tenth of the stored vectors is new, and after at least MinTrain vectors.
	Every int
	// Trees is the number of trees in a forest (1 to 1000, default 100). Subsample is the number of
	// vectors per tree (2 to 1024, default 256).
	Trees, Subsample int
	// Contamination is the fraction of vectors that may be flagged as anomalies while their
	// distribution is unchanged. The default is 0.1. It must be below 0.5.
	Contamination float64
	// Seed seeds the random sampling. Zero is a valid seed.
	Seed uint64
}

// withDefaults applies the defaults to c and validates it.
func (c Config) withDefaults() (Config, error) {
	c.Metrics = slices.Clone(c.Metrics)
	c.Window = cmp.Or(c.Window, MaxWindow)
	c.MinTrain = cmp.Or(c.MinTrain, 100)
	c.Trees = cmp.Or(c.Trees, 100)
	c.Subsample = cmp.Or(c.Subsample, 256)
	c.Contamination = cmp.Or(c.Contamination, 0.1)
	bad := c.badNames()
	switch {
	case bad != "":
	case c.Window < 2 || c.Window > MaxWindow || c.MinTrain < 2 || c.MinTrain > c.Window || c.Every < 0:
		bad = fmt.Sprintf("invalid Window (%d), MinTrain (%d) or Every (%d): Window must be 2 to %d, MinTrain must be 2 to Window, and Every must not be negative", c.Window, c.MinTrain, c.Every, MaxWindow)
	case c.Trees < 1 || c.Trees > maxTrees || c.Subsample < 2 || c.Subsample > maxSubsample:
		bad = fmt.Sprintf("invalid Trees (%d) or Subsample (%d): Trees must be 1 to %d, and Subsample 2 to %d", c.Trees, c.Subsample, maxTrees, maxSubsample)
	case !(c.Contamination > 0 && c.Contamination < 0.5):
		bad = fmt.Sprintf("Contamination is %v; it must be between 0 and 0.5", c.Contamination)
	}
	if bad != "" {
		return c, &hawser.Error{Code: hawser.CodeInvalid, Op: "anomaly detector", Msg: bad}
	}
	return c, nil
}

// badNames describes what is wrong with the metric names, or returns "".
func (c Config) badNames() string {
	names := slices.Sorted(slices.Values(c.Metrics))
	switch {
	case len(names) > MaxMetrics:
		return fmt.Sprintf("%d metrics exceed the limit of %d", len(names), MaxMetrics)
	case len(names) > 0 && names[0] == "":
		return "a metric name is empty"
	case len(slices.Compact(names)) < len(c.Metrics):
		return fmt.Sprintf("metrics %q contain a duplicate name", c.Metrics)
	}
	return ""
}

// Detector scores vectors of metrics. It is safe for concurrent use. Calls are serialized, usually
// for the time of one score, and vectors are processed in the order in which the calls get the
// lock.
type Detector struct {
	mu      sync.Mutex // guards the fields below
	cfg     Config     // cfg.Metrics is copied on write
	closed  bool
	seen    uint64            // number of accepted vectors
	vectors window[[]float64] // a value is missing if it is NaN or lies beyond the vector's length
	history history
	forest  *iforest.Forest // nil until there are enough vectors
	// training is the forest being trained, or nil. The first vector that the forest will score is
	// chosen when training starts, so that verdicts do not depend on the machine's speed. The field
	// next is the sequence number of the vector after which the next training starts. The current
	// training has always finished by then.
	training *training
	next     uint64
	// begun counts the training runs that have started. kept is true once [Detector.Keep] has been
	// called. keptAt is the value that begun had when Keep last stored the vectors.
	begun, keptAt uint64
	kept          bool
	// unsent counts the newest vectors that Unsent has not returned yet.
	unsent int
}

// training is a forest that is being trained.
type training struct {
	from   uint64 // the sequence number of the first vector that the forest will score
	done   chan struct{}
	forest *iforest.Forest // valid once done is closed
}

// New returns an untrained detector. Its errors match hawser.ErrInvalid.
func New(cfg Config) (*Detector, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	return &Detector{
		cfg: cfg, next: uint64(cfg.MinTrain),
		vectors: window[[]float64]{limit: cfg.Window},
		history: history{window: window[Verdict]{limit: cfg.Window}},
	}, nil
}

// Observe scores a vector against earlier vectors, and stores a copy of the vector and the verdict.
// The time at is used only by [Detector.Summary].
//
// A vector with the wrong length or a non-finite value is rejected with an error that matches
// hawser.ErrInvalid, and changes nothing. After Close the error matches hawser.ErrCanceled.
//
// A call takes tens of microseconds, multiplied by the number of metrics for an anomaly. At each
// retraining ([Config.Every]) it also copies the stored vectors. If vectors arrive faster than a
// forest can be trained, Observe waits for the training, for up to a few tenths of a second.
func (d *Detector) Observe(at time.Time, values []float64) (Verdict, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.checkLocked(values); err != nil {
		return Verdict{}, err
	}
	return d.addLocked(at, slices.Clone(values))
}

// ObserveMap is like [Detector.Observe], but takes values by metric name. A new metric is tracked
// from then on, and is scored once it has [Config.MinTrain] values. A missing metric never makes a
// vector anomalous. values must not be empty.
func (d *Detector) ObserveMap(at time.Time, values map[string]float64) (Verdict, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	cfg := d.cfg
	cfg.Metrics = slices.Clone(cfg.Metrics)
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if !slices.Contains(cfg.Metrics, name) {
			cfg.Metrics = append(cfg.Metrics, name)
		}
		if notFinite(values[name]) {
			return Verdict{}, hawser.Errorf(hawser.CodeInvalid, "observe", "", "metric %q is %v", name, values[name])
		}
	}
	switch bad := cfg.badNames(); {
	case bad != "":
		return Verdict{}, hawser.Errorf(hawser.CodeInvalid, "observe", "", "%s", bad)
	case len(values) == 0:
		return Verdict{}, hawser.Errorf(hawser.CodeInvalid, "observe", "", "no values were given")
	}
	vector := make([]float64, len(cfg.Metrics))
	for i, name := range cfg.Metrics {
		value, ok := values[name]
		if vector[i] = value; !ok {
			vector[i] = math.NaN()
		}
	}
	if !d.closed {
		d.cfg = cfg
	}
	return d.addLocked(at, vector)
}

// addLocked scores a vector and stores it.
func (d *Detector) addLocked(at time.Time, vector []float64) (Verdict, error) {
	if d.closed {
		return Verdict{}, errClosed()
	}
	d.seen++
	if d.training != nil && d.training.from <= d.seen {
		<-d.training.done
		d.forest, d.training = d.training.forest, nil
	}
	v := d.scoreLocked(at, vector)
	d.history.note(v)
	d.vectors.put(vector)
	d.unsent = min(d.unsent+1, len(d.vectors.items))
	if d.seen == d.next {
		d.beginLocked()
	}
	return v, nil
}

func errClosed() error {
	return &hawser.Error{Code: hawser.CodeCanceled, Op: "anomaly detector", Msg: "the detector is closed"}
}

// checkLocked returns an error if a vector cannot be scored.
func (d *Detector) checkLocked(values []float64) error {
	if len(values) != len(d.cfg.Metrics) || len(values) == 0 {
		return hawser.Errorf(hawser.CodeInvalid, "observe", "", "a vector has %d values for %d metrics", len(values), len(d.cfg.Metrics))
	}
	if i := slices.IndexFunc(values, notFinite); i >= 0 {
		return hawser.Errorf(hawser.CodeInvalid, "observe", "", "metric %q is %v", d.cfg.Metrics[i], values[i])
	}
	return nil
}

func notFinite(v float64) bool { return math.IsNaN(v) || math.IsInf(v, 0) }

// scoreLocked scores a vector with the current forest. Missing values count as normal.
func (d *Detector) scoreLocked(at time.Time, vector []float64) Verdict {
	v := Verdict{At: at, Number: d.seen}
	if d.forest == nil {
		return v
	}
	found := d.forest.Evaluate(vector)
	v.Judged, v.Score, v.Threshold, v.Anomaly = true, found.Score, found.Threshold, found.Anomaly
	for _, c := range found.Causes {
		v.Causes = append(v.Causes, Cause(c))
	}
	return v
}

// beginLocked starts training an isolation forest on the stored vectors. The first forest is used
// from the next observed vector on. A later forest replaces the current one after half of the
// vectors between two trainings have been observed.
func (d *Detector) beginLocked() {
	every := d.cfg.Every
	if every == 0 {
		every = max(len(d.vectors.items)/10, d.cfg.MinTrain)
	}
	t := &training{from: d.seen + 1, done: make(chan struct{})}
	if d.forest != nil {
		t.from += uint64(every / 2)
	}
	d.begun++
	d.training, d.next = t, d.seen+uint64(every)
	number := d.seen
	cfg := iforest.Config{
		Metrics: d.cfg.Metrics, MinTrain: d.cfg.MinTrain, Trees: d.cfg.Trees, Subsample: d.cfg.Subsample, Contamination: d.cfg.Contamination, Seed: d.cfg.Seed,
	}
	vectors := make([]float64, 0, len(d.vectors.items)*len(cfg.Metrics))
	for v := range d.vectors.all {
		vectors = append(vectors, *v...)
		for range len(cfg.Metrics) - len(*v) {
			vectors = append(vectors, math.NaN())
		}
	}
	go func() {
		defer close(t.done)
		t.forest = iforest.Train(cfg, vectors, number)
	}()
}

// Vector arranges values in the order of the metrics, for [Detector.Observe]. values must contain
// exactly the detector's metrics. Otherwise the error matches hawser.ErrInvalid.
func (d *Detector) Vector(values map[string]float64) ([]float64, error) {
	d.mu.Lock()
	metrics := d.cfg.Metrics
	d.mu.Unlock()
	vector := make([]float64, len(metrics))
	for i, name := range metrics {
		v, ok := values[name]
		if !ok {
			return nil, hawser.Errorf(hawser.CodeInvalid, "vector", "", "metric %q has no value", name)
		}
		vector[i] = v
	}
	if len(values) != len(vector) {
		return nil, hawser.Errorf(hawser.CodeInvalid, "vector", "", "got %d values for the metrics %q", len(values), metrics)
	}
	return vector, nil
}

// Summary summarizes the verdicts whose time is in [from, to). A zero time means no bound. It scans
// all stored verdicts.
func (d *Detector) Summary(from, to time.Time) Summary {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.history.summary(from, to)
}

// Close waits for any training in progress. Summary still works after Close. Close may be called
// more than once.
func (d *Detector) Close() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.closed = true
	if d.training != nil {
		<-d.training.done
		d.training = nil
	}
}
