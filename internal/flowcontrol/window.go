// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package flowcontrol

import "time"

// Window limits the bytes in flight to the amount that a peer confirms within a given time. It is not
// safe for concurrent use.
type Window struct {
	// Size is the current limit. Observe keeps it between Min and Max.
	Size, Min, Max int
}

// Observe records that bytes were in flight together, and that the last of them was confirmed after
// took. It moves Size toward the amount that would have taken goal.
//
// A timely result never shrinks the window, because the sender may have had little to send. A late
// result shrinks it by at most an eighth, because one stall delays many results.
func (w *Window) Observe(bytes int, took, goal time.Duration) {
	fits := int(min(float64(bytes)*float64(goal)/float64(max(took, 1)), float64(w.Max)))
	if took <= goal {
		w.Size = max(w.Size, fits)
	} else if fits < w.Size {
		w.Size = max(fits, w.Size*7/8, w.Min)
	}
}
