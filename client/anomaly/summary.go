// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package anomaly

import (
	"slices"
	"time"

	"github.com/hawserdb/hawser/internal/health/iforest"
)

// Verdict is the result of scoring one vector.
type Verdict struct {
	At time.Time `json:"at"`
	// Number is the vector's sequence number in the detector, starting at 1.
	Number uint64 `json:"number"`
	// Judged is true if enough earlier vectors existed to score this one. Otherwise the fields
	// below are zero.
	Judged bool `json:"judged"`
	// Score is between 0 and 1, and is closer to 1 for a more anomalous vector. A vector that is
	// close to others scores below 0.5. Anomaly is true if Score exceeds Threshold.
	Score     float64 `json:"score"`
	Threshold float64 `json:"threshold"`
	Anomaly   bool    `json:"anomaly"`
	// Causes lists up to five metrics that are responsible for an anomaly, the strongest first. It
	// is empty if no single metric is responsible. The detector shares the slice, so do not modify
	// it.
	Causes []Cause `json:"causes,omitempty"`
}

// Cause is a metric that makes a vector anomalous.
type Cause struct {
	Metric string `json:"metric"`
	// Value is the metric's value in the vector, and Median is its median in the training data.
	Value  float64 `json:"value"`
	Median float64 `json:"median"`
	// Drop is the amount by which the anomaly score would fall if only this metric's value were
	// replaced by its median. It is always positive.
	Drop float64 `json:"drop"`
}

// Why explains an anomaly, for example "latency_ms is 4000, its median 210". It returns "" for a
// normal vector.
func (v Verdict) Why() string {
	found := iforest.Verdict{Anomaly: v.Anomaly}
	if len(v.Causes) > 0 {
		found.Causes = []iforest.Cause{iforest.Cause(v.Causes[0])}
	}
	return found.Why()
}

// lastKept is the number of anomalies that a summary lists.
const lastKept = 10

// Summary summarizes the verdicts of a period.
type Summary struct {
	// Count is the number of scored vectors, and Anomalies is the number of anomalies among them.
	// Rate is their ratio, or 0 if Count is 0. A rate of about [Config.Contamination] is normal.
	Count     int     `json:"count"`
	Anomalies int     `json:"anomalies"`
	Rate      float64 `json:"rate"`
	// Unjudged is the number of vectors that arrived before scoring started.
	Unjudged int `json:"unjudged"`
	// Last holds up to ten of the latest anomalies, newest first.
	Last []Verdict `json:"last,omitempty"`
	// Partial is true if some verdicts of the period have been discarded.
	Partial bool `json:"partial"`
}

// history holds the newest verdicts.
type history struct {
	window[Verdict]

	// gone is true if old verdicts have been dropped from the ring buffer. The times of the dropped
	// verdicts lie between the fields earliest and latest.
	gone             bool
	earliest, latest time.Time
}

func (h *history) note(v Verdict) {
	old, full := h.put(v)
	if !full {
		return
	}
	if !h.gone || old.At.Before(h.earliest) {
		h.earliest = old.At
	}
	if !h.gone || old.At.After(h.latest) {
		h.latest = old.At
	}
	h.gone = true
}

func (h *history) summary(from, to time.Time) Summary {
	s := Summary{Partial: h.gone && !h.latest.Before(from) && (to.IsZero() || h.earliest.Before(to))}
	for v := range h.all {
		switch {
		case v.At.Before(from) || !to.IsZero() && !v.At.Before(to):
		case !v.Judged:
			s.Unjudged++
		default:
			s.add(*v)
		}
	}
	s.Last = slices.Clone(s.Last)
	slices.Reverse(s.Last)
	if s.Count > 0 {
		s.Rate = float64(s.Anomalies) / float64(s.Count)
	}
	return s
}

// add counts a verdict. Verdicts must be added oldest first.
func (s *Summary) add(v Verdict) {
	s.Count++
	if v.Anomaly {
		s.Anomalies++
		s.Last = append(s.Last[max(0, len(s.Last)+1-lastKept):], v)
	}
}

// window is a ring buffer of the newest items. limit must be set before use.
type window[T any] struct {
	limit int
	items []T
	first int // index of the oldest item; 0 until the buffer is full
}

// put adds an item. If the buffer was full, it returns the evicted item.
func (w *window[T]) put(item T) (gone T, full bool) {
	if len(w.items) < w.limit {
		w.items = append(w.items, item)
		return gone, false
	}
	gone, w.items[w.first] = w.items[w.first], item
	w.first = (w.first + 1) % w.limit
	return gone, true
}

// all yields the items, oldest first.
func (w *window[T]) all(yield func(*T) bool) {
	for i := range w.items {
		if !yield(&w.items[(w.first+i)%len(w.items)]) {
			return
		}
	}
}
