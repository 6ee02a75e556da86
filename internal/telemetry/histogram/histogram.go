// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package histogram counts durations in constant memory, to within 1 %.
package histogram

import (
	"math"
	"math/bits"
	"sync/atomic"
	"time"
)

// subBits is the precision of a histogram: 2^subBits buckets for each power
// of two, so that a value is known to within 1 %.
const subBits = 7

// Histogram counts durations. Its methods may be called from any goroutine; the zero value is
// empty.
type Histogram struct {
	counts [(64 - subBits + 1) << subBits]atomic.Uint64
	count  atomic.Uint64
	max    atomic.Int64
}

// Add counts one duration. Negative ones count as 0.
func (h *Histogram) Add(d time.Duration) {
	d = max(0, d)
	h.counts[bucket(uint64(d))].Add(1)
	h.count.Add(1)
	for {
		seen := h.max.Load()
		if int64(d) <= seen || h.max.CompareAndSwap(seen, int64(d)) {
			return
		}
	}
}

// bucket returns the index of the bucket for v. A value below 2^subBits is its own index. For a
// larger value, the index consists of the exponent and the subBits bits that follow the highest set
// bit.
func bucket(v uint64) int {
	exponent := bits.Len64(v) - 1 - subBits
	if exponent < 0 {
		return int(v)
	}
	return (exponent+1)<<subBits | int(v>>exponent)&(1<<subBits-1)
}

// bucketTop returns the largest value of a bucket.
func bucketTop(i int) uint64 {
	exponent := i>>subBits - 1
	if exponent < 0 {
		return uint64(i)
	}
	first := uint64(1<<subBits|i&(1<<subBits-1)) << exponent
	return first + (1<<exponent - 1)
}

// Quantile returns the q-quantile of the durations, or 0 if there are none.
func (h *Histogram) Quantile(q float64) time.Duration {
	want := uint64(math.Ceil(q * float64(h.count.Load())))
	var seen uint64
	for i := range h.counts {
		seen += h.counts[i].Load()
		if seen >= max(1, want) {
			return min(time.Duration(min(bucketTop(i), math.MaxInt64)), time.Duration(h.max.Load()))
		}
	}
	return time.Duration(h.max.Load())
}

// Count returns how many durations were counted.
func (h *Histogram) Count() uint64 { return h.count.Load() }

// Max returns the longest duration, 0 when there are none.
func (h *Histogram) Max() time.Duration { return time.Duration(h.max.Load()) }
