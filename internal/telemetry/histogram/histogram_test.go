// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package histogram

import (
	"math"
	"testing"
	"time"
)

// Claim: buckets are monotonic, accurate to 1%, and cover every duration.
func TestHistogram_Buckets(t *testing.T) {
	last := -1
	for v := uint64(0); v < math.MaxInt64/3; v = v + v/200 + 1 {
		i := bucket(v)
		if i < last {
			t.Fatalf("bucket(%d) = %d after %d", v, i, last)
		}
		last = i
		if top := bucketTop(i); top < v || float64(top-v) > float64(v)/100+1 {
			t.Fatalf("bucket %d of %d ends at %d", i, v, top)
		}
	}
	var h Histogram
	h.Add(math.MaxInt64)
	h.Add(-1)
	if got := h.Quantile(1); got != math.MaxInt64 {
		t.Errorf("largest: %d", got)
	}
	if got := h.Quantile(0.5); got != 0 {
		t.Errorf("smallest: %d", got)
	}
}

func TestHistogram_Quantiles(t *testing.T) {
	var h Histogram
	if got := h.Quantile(0.5); got != 0 {
		t.Errorf("quantile of nothing: %v", got)
	}
	for i := range 1000 {
		h.Add(time.Duration(i+1) * time.Millisecond)
	}
	for _, test := range []struct {
		q    float64
		want time.Duration
	}{{0.5, 500 * time.Millisecond}, {0.95, 950 * time.Millisecond}, {0.99, 990 * time.Millisecond}, {1, time.Second}} {
		got := h.Quantile(test.q)
		if got < test.want || float64(got) > float64(test.want)*1.01 {
			t.Errorf("quantile(%v) = %v, want %v", test.q, got, test.want)
		}
	}
}
