// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package delta

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/loadgen"
	"github.com/hawserdb/hawser/internal/testutil"
)

// history holds the states of one run, one per step.
type history struct {
	name   string
	states [][]byte
}

// syntheticHistories returns a few runs of the generator.
func syntheticHistories() []history {
	var histories []history
	for seed := range uint64(4) {
		histories = append(histories, history{name: fmt.Sprintf("seed %d", seed), states: slices.Collect(loadgen.GenerateTrace(seed, 100))})
	}
	return histories
}

// The deltas of generated histories take less than 1/100 of the size of their states.
func TestEncode_HistoriesAreSmall(t *testing.T) {
	testutil.SkipUnderRace(t)
	var states, deltas int
	for _, h := range syntheticHistories() {
		base := h.states[0]
		states += len(base)
		for _, target := range h.states[1:] {
			d := Encode(base, target)
			got, err := Apply(base, d, int64(len(target)))
			if err != nil || !bytes.Equal(got, target) {
				t.Fatalf("%s: %d bytes from %d: %v", h.name, len(target), len(base), err)
			}
			states, deltas, base = states+len(target), deltas+len(d), target
		}
	}
	if 100*deltas > states {
		t.Errorf("the deltas take %d of %d bytes, which is over 1/100", deltas, states)
	}
}

func median(d []time.Duration) time.Duration {
	slices.Sort(d)
	return d[len(d)/2]
}

// BenchmarkSynthetic measures deltas between consecutive states of the histories. It cycles through
// all states whose size is about 250 KB.
func BenchmarkSynthetic(b *testing.B) {
	type step struct{ base, target, delta []byte }
	var steps []step
	for _, h := range syntheticHistories() {
		for i, target := range h.states[1:] {
			if n := len(target); n > 200<<10 && n < 300<<10 {
				steps = append(steps, step{h.states[i], target, Encode(h.states[i], target)})
			}
		}
	}
	if len(steps) == 0 {
		b.Fatal("no state has about 250 KB")
	}
	run := func(name string, work func(s step) error) {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			var took []time.Duration
			for i := 0; b.Loop(); i++ {
				start := time.Now()
				if err := work(steps[i%len(steps)]); err != nil {
					b.Fatal(err)
				}
				took = append(took, time.Since(start))
			}
			b.ReportMetric(float64(median(took).Microseconds()), "p50-µs")
		})
	}
	run("encode", func(s step) error { Encode(s.base, s.target); return nil })
	run("apply", func(s step) error { _, err := Apply(s.base, s.delta, hawser.MaxStateSize); return err })
	run("check", func(s step) error {
		_, err := Check(s.delta, int64(len(s.base)), hawser.MaxStateSize)
		return err
	})
}
