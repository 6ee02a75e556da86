// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package evaluator derives a health state from check results and a step counter. It has no clock
// or goroutine. Callers pass in the time, so an instance and the leader can apply the same rules.
package evaluator

import (
	"cmp"
	"fmt"
	"math"
	"time"

	"github.com/hawserdb/hawser"
)

// maxResults is the maximum number of results that are kept.
const maxResults = 100

// Limits holds the failure thresholds. Zero values select the defaults.
type Limits struct {
	// Failures is the number of consecutive failures that makes a check unhealthy. The same number
	// of consecutive successes ends the outage. The default is 3.
	Failures int
	// Rate is the fraction of failures within Window that makes a check unhealthy, given at least
	// MinSample results. Results from before the end of the last outage are excluded. The defaults
	// are 0.5 and 5 minutes.
	Rate   float64
	Window time.Duration
	// MinSample is the number of results within Window that are needed to compute a rate and a
	// trend. The default is 10. Ten successes out of ten imply a success rate of at least 0.72 with
	// 95% confidence.
	MinSample int
	// ResponseTime is the duration above which a check counts as failed. The default is 5 s.
	ResponseTime time.Duration
	// Progress is the maximum time without a change of the step counter. Zero means no limit.
	Progress time.Duration
}

// withDefaults fills in the defaults and validates the limits.
func (l Limits) withDefaults() (Limits, error) {
	l.Failures = cmp.Or(l.Failures, 3)
	l.Rate = cmp.Or(l.Rate, 0.5)
	l.Window = cmp.Or(l.Window, 5*time.Minute)
	l.MinSample = cmp.Or(l.MinSample, 10)
	l.ResponseTime = cmp.Or(l.ResponseTime, 5*time.Second)
	bad := ""
	switch {
	case l.Failures < 1 || l.Failures > maxResults || l.MinSample < 1 || l.MinSample > maxResults:
		bad = fmt.Sprintf("Failures (%d) and MinSample (%d) must be between 1 and %d, the number of results that are kept", l.Failures, l.MinSample, maxResults)
	case !(l.Rate > 0 && l.Rate <= 1):
		bad = fmt.Sprintf("Rate is %v, but must be above 0 and at most 1", l.Rate)
	case l.Window < 0 || l.ResponseTime < 0 || l.Progress < 0:
		bad = "durations must not be negative"
	}
	if bad != "" {
		return l, &hawser.Error{Code: hawser.CodeInvalid, Op: "health limits", Msg: bad}
	}
	return l, nil
}

// Result is the outcome of one run of a check.
type Result struct {
	// At is when the check finished, and Took is its duration.
	At   time.Time     `json:"at"`
	Took time.Duration `json:"took_ns"`
	// Problem describes the failure. It is empty on success.
	Problem string `json:"problem,omitempty"`
}

// Verdict is the evaluation of results and steps at one point in time.
type Verdict struct {
	// Failing is set if any limit is exceeded. Reasons has one entry for each such limit.
	Failing bool     `json:"failing"`
	Reasons []string `json:"reasons,omitempty"`
	// Failures is the current number of consecutive failures.
	Failures int `json:"failures"`
	// Idle is the time since the last step, excluding declared waits. It is 0 before the first
	// step, or if there is no Progress limit.
	Idle  time.Duration      `json:"idle_ns,omitempty"`
	Trend hawser.HealthTrend `json:"trend"`
	// Last is the newest result, nil if there is none.
	Last *Result `json:"last,omitempty"`
}

// Judge evaluates results and steps against limits. It never reads the clock. Times may be slightly
// out of order; the result recorded last counts as the newest. It is not safe for concurrent use.
// Create one with [New].
type Judge struct {
	limits Limits
	// base is the time of the first result. Results store an offset from it, which halves their
	// size.
	base     time.Time
	results  []storedResult // a ring buffer once it is full; next is then the index of the oldest result
	next     int
	keep     int
	text     int // total bytes of stored problem texts
	progress progress
}

// storedResult is the compact form of a Result.
type storedResult struct {
	after, took time.Duration
	problem     string
}

// storedResultSize is the size of a storedResult in bytes, excluding its text.
const storedResultSize = 32

// Size returns the approximate memory use of the results in bytes.
func (j *Judge) Size() int { return cap(j.results)*storedResultSize + j.text }

// New returns an evaluator with no results. Errors match hawser.ErrInvalid.
func New(limits Limits) (*Judge, error) {
	limits, err := limits.withDefaults()
	if err != nil {
		return nil, err
	}
	return &Judge{limits: limits, keep: maxResults}, nil
}

// Keep sets the number of results to keep. n is raised to at least MinSample and Failures, and
// capped at 100.
func (j *Judge) Keep(n int) {
	n = min(max(n, j.limits.MinSample, j.limits.Failures), maxResults)
	if n == j.keep {
		return
	}
	ordered := make([]storedResult, 0, n)
	for i := range len(j.results) {
		if k := j.at(i); len(j.results)-i > n {
			j.text -= len(k.problem)
		} else {
			ordered = append(ordered, *k)
		}
	}
	j.keep, j.results, j.next = n, ordered, 0
}

// at returns the i-th oldest stored result.
func (j *Judge) at(i int) *storedResult { return &j.results[(j.next+i)%len(j.results)] }

// Note records a result. A result slower than ResponseTime counts as a failure. At most the newest
// 100 are kept.
func (j *Judge) Note(r Result) {
	if r.Problem == "" && r.Took > j.limits.ResponseTime {
		r.Problem = fmt.Sprintf("took %v, more than %v", r.Took.Round(time.Millisecond), j.limits.ResponseTime)
	}
	if len(j.results) == 0 {
		j.base = r.At
	}
	k := storedResult{r.At.Sub(j.base), r.Took, r.Problem}
	j.text += len(k.problem)
	if len(j.results) < j.keep {
		j.results = append(j.results, k)
		return
	}
	j.text -= len(j.results[j.next].problem)
	j.results[j.next] = k
	j.next = (j.next + 1) % len(j.results)
}

// Results returns the results that are kept, the oldest first.
func (j *Judge) Results() []Result {
	list := make([]Result, len(j.results))
	for i := range list {
		list[i] = j.result(j.at(i))
	}
	return list
}

func (j *Judge) result(k *storedResult) Result {
	return Result{At: j.base.Add(k.after), Took: k.took, Problem: k.problem}
}

// Passed reports whether any stored result is a success.
func (j *Judge) Passed() bool {
	for i := range j.results {
		if j.results[i].problem == "" {
			return true
		}
	}
	return false
}

// Expect sets the Progress limit. Zero means no limit.
func (j *Judge) Expect(progress time.Duration) { j.limits.Progress = max(progress, 0) }

// Step records the step counter. The first call starts progress monitoring, and any change of the
// counter counts as progress.
func (j *Judge) Step(at time.Time, counter uint64) { j.progress.step(at, counter) }

// Wait suspends the Progress limit, for example while the agent waits for a message. The limit
// resumes once Resume has been called as often as Wait.
func (j *Judge) Wait(at time.Time) { j.progress.wait(at) }

// Resume ends a Wait.
func (j *Judge) Resume(at time.Time) { j.progress.resume(at) }

// Verdict evaluates the recorded results and steps as of now.
func (j *Judge) Verdict(now time.Time) Verdict {
	b := j.summarize(now)
	v := Verdict{Failures: b.consecutive, Trend: b.trend(j.limits.MinSample), Idle: b.idle}
	if n := len(j.results); n > 0 {
		last := j.result(j.at(n - 1))
		v.Last = &last
	}
	if b.streak {
		v.addReason("%d failures in a row: %s", v.Failures, v.Last.Problem)
	}
	if b.rate {
		v.addReason("%d of %d failed within %v", b.sample-b.good, b.sample, j.limits.Window)
	}
	if b.stalled {
		v.addReason("no step for %v, more than %v", v.Idle.Round(time.Millisecond), j.limits.Progress)
	}
	return v
}

func (v *Verdict) addReason(format string, args ...any) {
	v.Failing = true
	v.Reasons = append(v.Reasons, fmt.Sprintf(format, args...))
}

// State returns the health state that a [Verdict] would have, without building the verdict's texts.
// The state is unhealthy if a limit is exceeded, and otherwise follows from the success rate.
func (j *Judge) State(now time.Time) hawser.HealthState {
	b := j.summarize(now)
	if b.streak || b.rate || b.stalled {
		return hawser.HealthUnhealthy
	}
	return b.state(j.limits.MinSample)
}

// summary holds the counts for an evaluation and the limits that are exceeded.
type summary struct {
	good, sample, consecutive int
	// recovered is set if an outage has ended, so that the counts include only the results after
	// it.
	recovered             bool
	idle                  time.Duration
	streak, rate, stalled bool
}

func (j *Judge) summarize(now time.Time) summary {
	b := j.count(now)
	b.streak = b.consecutive >= j.limits.Failures
	b.rate = b.sample >= j.limits.MinSample && float64(b.sample-b.good) >= j.limits.Rate*float64(b.sample)
	if j.limits.Progress > 0 {
		b.idle = j.progress.idle(now)
		b.stalled = b.idle > j.limits.Progress
	}
	return b
}

// count counts the results in the window, the successes among them, and the current consecutive
// failures. An outage starts after Limits.Failures consecutive failures, and ends after as many
// consecutive successes. Results from before the end of an outage are ignored, so that a past
// outage does not keep the failure rate high.
func (j *Judge) count(now time.Time) (b summary) {
	from := now.Sub(j.base) - j.limits.Window
	inOutage := false
	successes, recent := 0, 0 // the number of consecutive successes, and how many of them fall within the window
	for _, part := range [2][]storedResult{j.results[j.next:], j.results[:j.next]} {
		for i := range part {
			isGood, counts := part[i].problem == "", part[i].after > from
			if isGood {
				b.consecutive, successes = 0, successes+1
			} else {
				b.consecutive, successes, recent = b.consecutive+1, 0, 0
				inOutage = inOutage || b.consecutive >= j.limits.Failures
			}
			if inOutage && successes >= j.limits.Failures {
				inOutage = false
				b.good, b.sample, b.recovered = recent, recent, counts
			}
			if !counts {
				continue
			}
			if b.sample++; isGood {
				b.good++
				recent++
			}
		}
	}
	return b
}

// Minimum success rates for the healthy and degrading states.
const (
	healthyShare   = 0.95
	degradingShare = 0.7
)

// trend returns the health trend of the results.
func (b *summary) trend(minSample int) hawser.HealthTrend {
	t := hawser.HealthTrend{State: b.state(minSample), Sample: b.sample, AtLeast: wilson(b.good, b.sample)}
	if b.sample > 0 {
		t.Share = float64(b.good) / float64(b.sample)
	}
	return t
}

// state maps the success rate to a health state. It normally needs minSample results, but accepts
// fewer right after an outage has ended.
func (b *summary) state(minSample int) hawser.HealthState {
	share := float64(b.good) / float64(max(b.sample, 1))
	switch {
	case b.sample < minSample && !b.recovered:
		return hawser.HealthUnknown
	case share >= healthyShare:
		return hawser.HealthHealthy
	case share >= degradingShare || b.sample < minSample:
		return hawser.HealthDegrading
	}
	return hawser.HealthUnhealthy
}

// z is the 97.5% quantile of the normal distribution, for a two-sided 95% interval.
const z = 1.959963984540054

// wilson returns the lower bound of the 95% Wilson score interval (E. B. Wilson, "Probable
// Inference, the Law of Succession, and Statistical Inference", Journal of the American Statistical
// Association 22, 1927). Unlike the normal approximation, it is meaningful for small samples and
// for samples without failures.
func wilson(good, sample int) float64 {
	if sample == 0 {
		return 0
	}
	n, p := float64(sample), float64(good)/float64(sample)
	center := p + z*z/(2*n)
	margin := z * math.Sqrt(p*(1-p)/n+z*z/(4*n*n))
	return max(0, (center-margin)/(1+z*z/n))
}

// progress measures the time since a counter last changed, excluding waits.
type progress struct {
	watched bool
	counter uint64
	// since is the time from which idleness is measured. It is the time at which the step counter
	// last changed, moved forward by the duration of all declared waits after that.
	since time.Time
	// waits counts the active waits, and waiting is when the first of them began.
	waits   int
	waiting time.Time
}

func (p *progress) step(at time.Time, counter uint64) {
	if p.watched && p.counter == counter {
		return
	}
	p.watched, p.counter, p.since = true, counter, at
	if p.waits > 0 {
		p.waiting = at // restart the ongoing wait at this step, so that only waiting after the step is subtracted from the idle time
	}
}

func (p *progress) wait(at time.Time) {
	if p.waits++; p.waits == 1 {
		p.waiting = at
	}
}

func (p *progress) resume(at time.Time) {
	if p.waits == 0 {
		return
	}
	if p.waits--; p.waits == 0 && at.After(p.waiting) {
		p.since = p.since.Add(at.Sub(p.waiting))
	}
}

// idle returns the time without progress. It is never negative.
func (p *progress) idle(now time.Time) time.Duration {
	if !p.watched {
		return 0
	}
	if p.waits > 0 {
		now = p.waiting
	}
	return max(now.Sub(p.since), 0)
}
