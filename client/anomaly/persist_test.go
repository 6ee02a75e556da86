// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package anomaly

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
)

func newDetector(t testing.TB, cfg Config) *Detector {
	t.Helper()
	d, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(d.Close)
	return d
}

// learn trains a detector on normal vectors, and returns the encoded training data that
// Detector.Keep has produced.
func learn(t testing.TB, d *Detector, count int) (learned []byte) {
	t.Helper()
	random := rand.New(rand.NewPCG(1, 13))
	for range count {
		if err := d.Keep(&learned); err != nil {
			t.Fatal(err)
		}
		if _, err := d.ObserveMap(time.Time{}, map[string]float64{"latency": 200 + 20*random.NormFloat64(), "errors": 0}); err != nil {
			t.Fatal(err)
		}
	}
	return learned
}

// Claim: after a restart, the first vector is scored with the earlier training data, even if the
// metrics differ. The stored data is bounded.
func TestKeep_OutlastsARestart(t *testing.T) {
	learned := learn(t, newDetector(t, Config{}), 5000)
	if n := len(learned); n > 100+16*maxLearned || n < 8*maxLearned {
		t.Errorf("%d bytes", n)
	}
	for name, cfg := range map[string]Config{"the same": {}, "one more": {Metrics: []string{"cost", "errors", "latency"}}, "one less": {Metrics: []string{"latency"}}} {
		d := newDetector(t, cfg)
		before := slices.Clone(learned)
		if err := d.Keep(&before); err != nil || !slices.Equal(before, learned) {
			t.Fatalf("%s: %v", name, err)
		}
		for latency, isOdd := range map[float64]bool{201: false, 4000: true} {
			v, err := d.ObserveMap(time.Time{}, map[string]float64{"latency": latency})
			if err != nil || !v.Judged || v.Anomaly != isOdd || isOdd && v.Causes[0].Metric != "latency" {
				t.Errorf("%s: a latency of %v: %+v, %v", name, latency, v, err)
			}
		}
	}
}

// Claim: damaged data is an error, after which the detector starts untrained and stores new data.
func TestKeep_Damaged(t *testing.T) {
	good := learn(t, newDetector(t, Config{}), 300)
	flipped := slices.Clone(good)
	flipped[len(flipped)/2] ^= 1
	infinite := encode([]string{"a"}, []float64{1, math.Inf(1)})
	for says, bad := range map[string][]byte{
		"checksum": flipped, "does not begin with": []byte("hawser anomaly 2\n..."), "mismatch in 100 bytes": good[:100], `metric "a" is +Inf`: infinite,
		"are not a whole number of vectors": encode([]string{"a", "a"}, nil), "16 bytes are not a whole number of vectors": encode([]string{"a", "b", "c"}, []float64{1, 2}),
	} {
		d := newDetector(t, Config{})
		learned := slices.Clone(bad)
		if err := d.Keep(&learned); !errors.Is(err, hawser.ErrCorrupt) || !strings.Contains(err.Error(), says) {
			t.Errorf("%v, want %q", err, says)
		}
		for i := range 200 {
			if _, err := d.ObserveMap(time.Time{}, map[string]float64{"a": float64(i)}); err != nil {
				t.Fatal(err)
			}
		}
		if err := d.Keep(&learned); err != nil || slices.Equal(learned, bad) {
			t.Errorf("%s: it was not replaced, %v", says, err)
		}
		if err := newDetector(t, Config{}).Keep(&learned); err != nil {
			t.Errorf("%s: what has replaced it: %v", says, err)
		}
	}
}

// Claim: no input causes a panic, and the detector can resume from any input that it accepts.
func FuzzKeep(f *testing.F) {
	f.Add(encode([]string{"a", "b"}, []float64{1, 2, 3, math.NaN(), 5, 6, 7, 8}))
	f.Add(encode([]string{"a"}, nil))
	f.Add([]byte(magic))
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, learned []byte) {
		if len(learned) > 4 { // fix the checksum, so that the fuzzer reaches the parser
			body := learned[:len(learned)-4]
			learned = binary.LittleEndian.AppendUint32(slices.Clone(body), crc32.Checksum(body, castagnoli))
		}
		d := newDetector(t, Config{Window: 16, MinTrain: 2, Trees: 3, Subsample: 4})
		if err := d.Keep(&learned); err != nil {
			if !errors.Is(err, hawser.ErrCorrupt) {
				t.Fatal(err)
			}
			return
		}
		metric := "a" // a fallback name, in case the detector has loaded no metric names
		if len(d.cfg.Metrics) > 0 {
			metric = d.cfg.Metrics[0]
		}
		for range 5 {
			v, err := d.ObserveMap(time.Time{}, map[string]float64{metric: 1})
			if err != nil || v.Judged && !(v.Score > 0 && v.Score < 1) {
				t.Fatal(v, err)
			}
			if err := d.Keep(&learned); err != nil {
				t.Fatal(err)
			}
		}
		if _, _, err := decode(learned); err != nil {
			t.Fatal(err)
		}
	})
}
