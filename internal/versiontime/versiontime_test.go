// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package versiontime

import (
	"testing"
	"time"

	"github.com/hawserdb/hawser"
)

// Claim: whichever versions were removed, Find returns the version that was the newest at a time, or
// fails. It fails only if that version or its successor was removed.
func TestFind_EveryGap(t *testing.T) {
	var all []hawser.Version
	for i, parent := range []uint64{0, 1, 2, 0, 5, 6} {
		number := []uint64{1, 2, 3, 5, 6, 8}[i] // 4 and 7 are deletes that were undone
		all = append(all, hawser.Version{Number: number, Parent: parent, CreatedAt: time.Unix(int64(2*i+1), 0)})
	}
	for removed := range 1 << (len(all) - 1) {
		isKept := func(i int) bool { return removed&(1<<i) == 0 }
		h := History{Created: all[0].CreatedAt, Newest: all[len(all)-1], UpTo: func(number uint64) (found hawser.Version, _ error) {
			for i, v := range all {
				if isKept(i) && v.Number <= number {
					found = v
				}
			}
			return found, nil
		}}
		if _, err := h.Find(Moment{Time: time.Unix(0, 0)}); hawser.CodeOf(err) != hawser.CodeNotFound {
			t.Errorf("removed %b, before the first version: %v", removed, err)
		}
		for i, v := range all {
			for _, later := range []time.Duration{0, time.Second} {
				number, code := uint64(0), hawser.CodeVersionGone
				if isKept(i) && (later == 0 || isKept(i+1)) {
					number, code = v.Number, hawser.CodeOK
				}
				if got, err := h.Find(Moment{Time: v.CreatedAt.Add(later)}); got.Number != number || hawser.CodeOf(err) != code {
					t.Errorf("removed %b, %s after version %d: got %d, %v", removed, later, v.Number, got.Number, err)
				}
			}
		}
	}
}
