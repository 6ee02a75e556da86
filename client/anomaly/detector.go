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

// Bounds of a [Config], and of what is kept.
const (
	// MaxWindow vectors are kept at most.
	MaxWindow = 10_000
	// MaxMetrics is how many values a vector may have.
	MaxMetrics = 64
	// maxTrees and maxSubsample bound a forest; the paper finds no gain beyond 100 and
	// 256.
	maxTrees, maxSubsample = 1000, iforest.MaxSubsample
)

// Config says what is watched. Zero values are the defaults that are named.
type Config struct {
	// Metrics names the values of a vector, in their order: [MaxMetrics] at most, each name
	// once. [Detector.ObserveMap] adds those that it is given, so it needs none.
	Metrics []string
	// Window is how many vectors are learned from, and how many verdicts are kept: the
	// newest ones; [MaxWindow], which is also the most.
	Window int
	// MinTrain is how many vectors there must be before one is judged; 100. At least 2,
	// at most Window.
	MinTrain int
	// Every is after how many vectors they are learned from anew. 0: when a tenth of
	// those that are kept is new, MinTrain at least.
	Every int
	// Trees, 100, of Subsample vectors each, 256, make a forest; at most 1000 and 1024,
	// at least 1 and 2.
	Trees, Subsample int
	// Contamination is the part of the vectors that may be taken to be odd while they are as
	// they were before; 0.1. Below 0.5.
	Contamination float64
	// Seed decides what is drawn. 0 is one like any other.
	Seed uint64
}

// withDefaults returns the configuration with its defaults, or what is wrong with it.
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
		bad = fmt.Sprintf("a window of %d, from %d on, anew every %d makes no sense; it may have 2 to %d vectors", c.Window, c.MinTrain, c.Every, MaxWindow)
	case c.Trees < 1 || c.Trees > maxTrees || c.Subsample < 2 || c.Subsample > maxSubsample:
		bad = fmt.Sprintf("%d trees of %d vectors: there may be 1 to %d, of 2 to %d", c.Trees, c.Subsample, maxTrees, maxSubsample)
	case !(c.Contamination > 0 && c.Contamination < 0.5):
		bad = fmt.Sprintf("a contamination of %v must lie between 0 and 0.5", c.Contamination)
	}
	if bad != "" {
		return c, &hawser.Error{Code: hawser.CodeInvalid, Op: "anomaly detector", Msg: bad}
	}
	return c, nil
}

// badNames says what is wrong with the names of the metrics, "" for nothing.
func (c Config) badNames() string {
	names := slices.Sorted(slices.Values(c.Metrics))
	switch {
	case len(names) > MaxMetrics:
		return fmt.Sprintf("%d metrics are named, there may be %d", len(names), MaxMetrics)
	case len(names) > 0 && names[0] == "":
		return "a metric has no name"
	case len(slices.Compact(names)) < len(c.Metrics):
		return fmt.Sprintf("metrics %q: each name may stand for one", c.Metrics)
	}
	return ""
}

// Detector judges vectors. It is safe for concurrent use: calls wait for each other,
// mostly for the time of one score, and vectors are taken in the order in which that
// happens to be.
type Detector struct {
	mu      sync.Mutex // guards what follows
	cfg     Config     // a new metric replaces its list, and changes none that is in use
	closed  bool
	seen    uint64            // vectors that were taken
	vectors window[[]float64] // NaN is a value that is missing, as are those after the last
	history history
	forest  *iforest.Forest // nil until there are enough vectors
	// training is the forest that is being made, nil for none; it judges from a vector
	// on that is fixed when it is begun, however long it takes, so that verdicts do not
	// depend on the machine. next is the vector after which the next one is begun.
	// Invariant: training is nil when next is reached.
	training *training
	next     uint64
	// begun counts the forests that were begun. Keep has been called if kept is set, and has
	// last kept what the forest keptAt was made of.
	begun, keptAt uint64
	kept          bool
	// unsent counts the newest vectors that Unsent has not returned yet.
	unsent int
}

// training is a forest that is being made.
type training struct {
	from   uint64 // the first vector that it judges
	done   chan struct{}
	forest *iforest.Forest // once done is closed
}

// New returns a detector that has seen nothing. Errors match hawser.ErrInvalid.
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

// Observe judges a vector by those before it, and keeps both. The time is only noted,
// for [Detector.Summary]. The values are copied.
//
// A vector of another length, and one with a value that is not finite, is refused with
// an error that matches hawser.ErrInvalid, and nothing is changed by it. After Close
// the error matches hawser.ErrCanceled.
//
// It takes some tens of microseconds, for an anomaly that times the number of metrics.
// Once in as many vectors as [Config.Every] says it also copies what is kept, and if vectors come faster than a forest is made it
// waits for that, up to some tenths of a second.
func (d *Detector) Observe(at time.Time, values []float64) (Verdict, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.checkLocked(values); err != nil {
		return Verdict{}, err
	}
	return d.takeLocked(at, slices.Clone(values))
}

// ObserveMap is [Detector.Observe] for values by the names of their metrics. A metric that is
// new is watched from then on, and judged as soon as it has had enough values, [Config.MinTrain]
// of them; one that is missing makes no vector odd. There must be one value at least.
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
			return Verdict{}, invalid("observe", "metric %q is %v", name, values[name])
		}
	}
	switch bad := cfg.badNames(); {
	case bad != "":
		return Verdict{}, invalid("observe", "%s", bad)
	case len(values) == 0:
		return Verdict{}, invalid("observe", "there is no value")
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
	return d.takeLocked(at, vector)
}

// takeLocked judges a vector and keeps it.
func (d *Detector) takeLocked(at time.Time, vector []float64) (Verdict, error) {
	if d.closed {
		return Verdict{}, errClosed()
	}
	d.seen++
	if d.training != nil && d.training.from <= d.seen {
		<-d.training.done
		d.forest, d.training = d.training.forest, nil
	}
	v := d.judgeLocked(at, vector)
	d.history.note(v)
	d.vectors.put(vector)
	d.unsent = min(d.unsent+1, len(d.vectors.items))
	if d.seen == d.next {
		d.beginLocked()
	}
	return v, nil
}

func errClosed() error {
	return &hawser.Error{Code: hawser.CodeCanceled, Op: "anomaly detector", Msg: "is closed"}
}

func invalid(op, format string, args ...any) error {
	return &hawser.Error{Code: hawser.CodeInvalid, Op: op, Msg: fmt.Sprintf(format, args...)}
}

// checkLocked says whether a vector can be judged.
func (d *Detector) checkLocked(values []float64) error {
	if len(values) != len(d.cfg.Metrics) || len(values) == 0 {
		return invalid("observe", "a vector has %d values for %d metrics", len(values), len(d.cfg.Metrics))
	}
	if i := slices.IndexFunc(values, notFinite); i >= 0 {
		return invalid("observe", "metric %q is %v", d.cfg.Metrics[i], values[i])
	}
	return nil
}

func notFinite(v float64) bool { return math.IsNaN(v) || math.IsInf(v, 0) }

// judgeLocked judges a vector by the forest that there is. What is missing in it counts as
// usual.
func (d *Detector) judgeLocked(at time.Time, vector []float64) Verdict {
	v := Verdict{At: at, Number: d.seen}
	if d.forest == nil {
		return v
	}
	found := d.forest.Judge(vector)
	v.Judged, v.Score, v.Threshold, v.Anomaly = true, found.Score, found.Threshold, found.Anomaly
	for _, c := range found.Causes {
		v.Causes = append(v.Causes, Cause(c))
	}
	return v
}

// beginLocked begins to make a forest of what is kept. The first one judges from the
// next vector on; later ones have half the time until the next is due.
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

// Vector returns values in the order of the metrics, for [Detector.Observe]. Each
// metric must have one, and nothing else may; else the error matches
// hawser.ErrInvalid.
func (d *Detector) Vector(values map[string]float64) ([]float64, error) {
	d.mu.Lock()
	metrics := d.cfg.Metrics
	d.mu.Unlock()
	vector := make([]float64, len(metrics))
	for i, name := range metrics {
		v, ok := values[name]
		if !ok {
			return nil, invalid("vector", "metric %q has no value", name)
		}
		vector[i] = v
	}
	if len(values) != len(vector) {
		return nil, invalid("vector", "%d values for the metrics %q", len(values), metrics)
	}
	return vector, nil
}

// Summary says what was found in the vectors whose time is not before from and is
// before to; a zero time is no bound. It looks through all verdicts that are kept.
func (d *Detector) Summary(from, to time.Time) Summary {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.history.summary(from, to)
}

// Close waits for the forest that is being made, if there is one. What was found can
// still be asked for. It may be called more than once.
func (d *Detector) Close() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.closed = true
	if d.training != nil {
		<-d.training.done
		d.training = nil
	}
}
