// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package guards

import (
	"encoding/json"
	"flag"
	"maps"
	"math"
	"os"
	"slices"
	"testing"
	"time"
)

var (
	recordFile   = flag.String("guards.record", "", "a file that gets the delays")
	baselineFile = flag.String("guards.baseline", "", "a file with the delays of another release; without it, delays are only logged")
)

// maxRatio limits each mean delay, as a multiple of the baseline's.
const maxRatio = 1.1

// delays holds the measurements of each event.
type delays map[string][]time.Duration

func (d delays) save(t *testing.T) {
	t.Helper()
	if *recordFile == "" {
		return
	}
	data, err := json.Marshal(d)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(*recordFile, data, 0o600); err != nil {
		t.Fatal(err)
	}
}

// loadBaseline returns the delays of the other release, or nil.
func loadBaseline(t *testing.T) (baseline delays) {
	t.Helper()
	if *baselineFile == "" {
		return nil
	}
	data, err := os.ReadFile(*baselineFile)
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(data, &baseline); err != nil {
		t.Fatal(err)
	}
	return baseline
}

// compare logs each mean delay. Raft's timers and the clients' backoffs are random, so a mean fails only if
// it exceeds its limit by two standard errors.
func (d delays) compare(t *testing.T, baseline delays) {
	t.Helper()
	for _, event := range slices.Sorted(maps.Keys(d)) {
		got, gotError := meanMillis(d[event])
		if baseline == nil {
			t.Logf("%-28s %8.1f ± %5.1f ms", event, got, gotError)
			continue
		}
		if len(baseline[event]) < 2 {
			t.Fatalf("the baseline has too few measurements of %s", event)
		}
		base, baseError := meanMillis(baseline[event])
		t.Logf("%-28s %8.1f ± %5.1f ms, baseline %8.1f ± %5.1f ms, ratio %.2f", event, got, gotError, base, baseError, got/base)
		if got > maxRatio*base+2*math.Hypot(gotError, baseError) {
			t.Errorf("%s takes %.2f times as long as in the baseline, want at most %v", event, got/base, maxRatio)
		}
	}
}

// meanMillis returns the mean of samples and its standard error, in milliseconds.
func meanMillis(samples []time.Duration) (mean, standardError float64) {
	n := float64(len(samples))
	for _, sample := range samples {
		mean += 1000 * sample.Seconds() / n
	}
	squares := 0.0
	for _, sample := range samples {
		deviation := 1000*sample.Seconds() - mean
		squares += deviation * deviation
	}
	return mean, math.Sqrt(squares / max(n-1, 1) / n)
}
