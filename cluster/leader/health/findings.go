// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package health

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/metric"
	"github.com/hawserdb/hawser/internal/telemetry/duration"
)

// History is the stored data of one agent that [Findings] examines.
type History struct {
	// Now is the cluster's clock.
	Now time.Time
	// Owned is set if the agent has an owner.
	Owned bool
	// Versions lists the latest versions, newest first. Effects lists some or all effects, in any
	// order.
	Versions []hawser.Version
	Effects  []hawser.Effect
	// Metrics summarises the anomalies that the leader found in the agent's metrics.
	Metrics metric.Series
}

// Sample sizes and thresholds of the detectors.
const (
	// cadenceSample is the min number of intervals that establish a cadence. recentSample is the
	// number of intervals that count as recent.
	cadenceSample, recentSample = 20, 10
	// cadenceFactor is the factor by which an interval must differ from the usual interval to be
	// reported. minSilence is the shortest time without a save that is reported.
	cadenceFactor = 10
	minSilence    = time.Minute
	// The growth detector needs at least growthSample versions. It reports a state that has grown
	// both by a factor of growthFactor and by growthBytes, if at least a fraction growthShare of
	// the saves did not shrink the state.
	growthSample = 20
	growthFactor = 2
	growthBytes  = 64 << 10
	growthShare  = 0.9
	// An agent counts as looping if loopVersions consecutive versions have at most loopStates
	// distinct states.
	loopVersions, loopStates = 20, 3
	// An agent also counts as looping if it made the same call loopCalls times within its last
	// loopEffects effects.
	loopEffects, loopCalls = 50, 10
	// The error detector examines an agent's last errorEffects finished effects. It needs at least
	// errorSample of them, and reports the agent if at least the fraction errorShare of them has
	// failed.
	errorEffects, errorSample = 20, 10
	errorShare                = 0.5
	// The error detector also reports an agent with as few as suddenErrors failed effects, if its
	// recent failure rate is at least ten times the rate of the preceding usualEffects effects.
	suddenErrors, usualEffects = 5, 80
)

// Findings returns the anomalies that an agent's stored data shows, without any report from the
// agent: changes in the cadence of saves, growth of the state, repeated states or calls, errors,
// and anomalous metrics. Findings are hints for operators and trigger no action.
func Findings(h History) []hawser.Finding {
	var found []hawser.Finding
	for _, detect := range []func(History) (hawser.Finding, bool){detectSilence, detectRapidSaves, detectGrowth, detectStateLoop, detectCallLoop, detectFailures, detectBadVersions, detectAnomalousMetrics} {
		if f, ok := detect(h); ok {
			found = append(found, f)
		}
	}
	return found
}

// intervals returns the intervals between saves, newest first.
func intervals(versions []hawser.Version) []time.Duration {
	list := make([]time.Duration, 0, len(versions))
	for i := 1; i < len(versions); i++ {
		list = append(list, versions[i-1].CreatedAt.Sub(versions[i].CreatedAt))
	}
	return list
}

func median[T cmp.Ordered](list []T) T {
	sorted := slices.Sorted(slices.Values(list))
	return sorted[len(sorted)/2]
}

// detectSilence detects an owned agent that has not saved for much longer than usual.
func detectSilence(h History) (hawser.Finding, bool) {
	pauses := intervals(h.Versions)
	if !h.Owned || len(pauses) < cadenceSample {
		return hawser.Finding{}, false
	}
	usual, since := median(pauses), h.Versions[0].CreatedAt
	if silence := h.Now.Sub(since); silence > max(cadenceFactor*usual, minSilence) {
		return hawser.Finding{
			Detector: hawser.DetectorCadence, Since: since, What: fmt.Sprintf("no save for %s; the agent used to save every %s", duration.Format(silence), duration.Format(usual)),
		}, true
	}
	return hawser.Finding{}, false
}

// detectRapidSaves detects an agent that saves much more often than it used to.
func detectRapidSaves(h History) (hawser.Finding, bool) {
	pauses := intervals(h.Versions)
	if len(pauses) < cadenceSample+recentSample {
		return hawser.Finding{}, false
	}
	now, before := median(pauses[:recentSample]), median(pauses[recentSample:])
	if before < time.Second || now*cadenceFactor > before {
		return hawser.Finding{}, false
	}
	return hawser.Finding{
		Detector: hawser.DetectorCadence, Since: h.Versions[recentSample].CreatedAt,
		What: fmt.Sprintf("the agent saves every %s; it used to save every %s", duration.Format(now), duration.Format(before)),
	}, true
}

// detectGrowth detects an agent whose state grows with nearly every save.
func detectGrowth(h History) (hawser.Finding, bool) {
	n := len(h.Versions)
	if n < growthSample {
		return hawser.Finding{}, false
	}
	sizes := make([]int64, n)
	rising := 0
	for i, v := range h.Versions {
		if sizes[i] = v.Size; i > 0 && v.Size <= sizes[i-1] {
			rising++
		}
	}
	now, before := median(sizes[:n/3]), median(sizes[n-n/3:])
	if now < growthFactor*before || now-before < growthBytes || float64(rising) < growthShare*float64(n-1) {
		return hawser.Finding{}, false
	}
	first := h.Versions[n-1]
	what := fmt.Sprintf("the state has grown from %s to %s in %d versions", size(first.Size), size(sizes[0]), n)
	if left := float64(hawser.MaxStateSize-sizes[0]) / (float64(sizes[0]-first.Size) / float64(n-1)); left < 10_000 {
		what += fmt.Sprintf("; in about %.0f more versions it will be too large to save", left)
	}
	return hawser.Finding{Detector: hawser.DetectorGrowth, Since: first.CreatedAt, What: what}, true
}

// detectStateLoop detects an agent that repeatedly saves the same few states.
func detectStateLoop(h History) (hawser.Finding, bool) {
	if len(h.Versions) < loopVersions {
		return hawser.Finding{}, false
	}
	recent := h.Versions[:loopVersions]
	states := map[hawser.Hash]bool{}
	for _, v := range recent {
		states[v.SHA256] = true
	}
	if len(states) > loopStates {
		return hawser.Finding{}, false
	}
	return hawser.Finding{
		Detector: hawser.DetectorLoop, Since: recent[loopVersions-1].CreatedAt,
		What: fmt.Sprintf("the last %d versions repeat the same %d states", loopVersions, len(states)),
	}, true
}

// newest returns the n most recently begun effects.
func newest(effects []hawser.Effect, n int) []hawser.Effect {
	sorted := slices.SortedFunc(slices.Values(effects), func(a, b hawser.Effect) int {
		return cmp.Or(b.BegunAt.Compare(a.BegunAt), cmp.Compare(b.Revision, a.Revision), cmp.Compare(a.ID, b.ID))
	})
	return sorted[:min(n, len(sorted))]
}

// detectCallLoop detects an agent that repeats one call, identified by its description and input.
func detectCallLoop(h History) (hawser.Finding, bool) {
	type fingerprint struct {
		description string
		input       hawser.Hash
	}
	counts := map[fingerprint]int{}
	recent := newest(h.Effects, loopEffects)
	for _, e := range recent {
		f := fingerprint{e.Description, e.Input}
		if f == (fingerprint{}) {
			continue // the effect has neither a description nor an input to compare
		}
		if counts[f]++; counts[f] == loopCalls { // search from the newest effect, and report the first call that occurs loopCalls times
			oldest := recent[len(recent)-1]
			return hawser.Finding{
				Detector: hawser.DetectorLoop, Since: oldest.BegunAt,
				What: fmt.Sprintf("the same call (%q) was made %d times or more among the last %d effects", f.description, loopCalls, len(recent)),
			}, true
		}
	}
	return hawser.Finding{}, false
}

// detectFailures detects an agent whose recent effects fail often, or much more often than before.
func detectFailures(h History) (hawser.Finding, bool) {
	ended := slices.DeleteFunc(slices.Clone(h.Effects), func(e hawser.Effect) bool { return !e.State.Finished() })
	ended = newest(ended, errorEffects+usualEffects)
	recent := ended[:min(errorEffects, len(ended))]
	before := ended[len(recent):]
	failed, last := failures(recent)
	usual, _ := failures(before)
	isSudden := failed >= suddenErrors && len(before) >= errorEffects && 10*usual*len(recent) <= failed*len(before)
	if len(recent) < errorSample || float64(failed) < errorShare*float64(len(recent)) && !isSudden {
		return hawser.Finding{}, false
	}
	what := fmt.Sprintf("%d of the last %d effects have failed", failed, len(recent))
	if isSudden {
		what += fmt.Sprintf(" (%d of the previous %d)", usual, len(before))
	}
	return hawser.Finding{
		Detector: hawser.DetectorErrors, Since: recent[len(recent)-1].BegunAt, What: what + ", most recently: " + cmp.Or(last, "no reason given"),
	}, true
}

// failures returns the number of failed effects and the newest failure reason.
func failures(effects []hawser.Effect) (failed int, last string) {
	for _, e := range effects {
		if e.State == hawser.EffectFailed {
			failed++
			last = cmp.Or(last, e.Reason)
		}
	}
	return failed, last
}

// detectBadVersions detects an agent with versions that are marked as bad.
func detectBadVersions(h History) (hawser.Finding, bool) {
	bad := slices.DeleteFunc(slices.Clone(h.Versions), func(v hawser.Version) bool { return v.State != hawser.VersionBad })
	if len(bad) == 0 {
		return hawser.Finding{}, false
	}
	return hawser.Finding{
		Detector: hawser.DetectorErrors, Since: bad[len(bad)-1].CreatedAt,
		What: fmt.Sprintf("%d of the last %d versions are damaged, most recently version %d", len(bad), len(h.Versions), bad[0].Number),
	}, true
}

func size(n int64) string {
	switch {
	case n >= 10<<20:
		return fmt.Sprintf("%d MiB", n>>20)
	case n >= 10<<10:
		return fmt.Sprintf("%d KiB", n>>10)
	}
	return fmt.Sprintf("%d bytes", n)
}
