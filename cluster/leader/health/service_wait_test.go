// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package health

import (
	"testing"
	"time"

	"github.com/hawserdb/hawser"
)

// Claim: an owner's wait for an external service counts as long after 30 s in which the owner has
// completed no step. An ordinary wait, such as for a message, does not count as a wait for a
// service, and a brief ordinary wait does not end one.
func TestServiceWait_States(t *testing.T) {
	type report struct {
		second   int
		steps    uint64
		waitsFor string
		want     WaitState
	}
	for name, reports := range map[string][]report{
		"no credit":          {{0, 0, "", WaitNone}, {1, 0, "429", WaitNone}, {30, 0, "503", WaitNone}, {31, 0, "429", WaitLong}, {32, 1, "", WaitNone}},
		"after an election":  {{0, 7, "429", WaitUndecided}, {9, 7, "a message", WaitUndecided}, {29, 7, "429", WaitUndecided}, {30, 7, "429", WaitLong}},
		"steps in between":   {{0, 0, "429", WaitUndecided}, {20, 1, "429", WaitNone}, {40, 2, "429", WaitNone}},
		"a retry that asks":  {{0, 0, "429", WaitUndecided}, {30, 0, "429", WaitLong}, {35, 0, "an answer", WaitLong}, {40, 0, "429", WaitLong}},
		"idle after a retry": {{0, 0, "429", WaitUndecided}, {10, 0, "429", WaitUndecided}, {15, 0, "a message", WaitUndecided}, {35, 0, "a message", WaitUndecided}, {40, 0, "a message", WaitNone}},
		"an unknown effect":  {{0, 0, `the resolution of effect "pay"`, WaitUndecided}, {60, 0, `the resolution of effect "pay"`, WaitNone}},
	} {
		var w serviceWait
		for _, r := range reports {
			now := time.Unix(1_800_000_000+int64(r.second), 0)
			w.update(&hawser.HealthReport{Steps: r.steps, WaitsFor: r.waitsFor}, now)
			if got := w.state(now); got != r.want {
				t.Errorf("%s: state %d after %+v", name, got, r)
			}
		}
	}
}
