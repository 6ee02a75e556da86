// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser/fsm/history"
)

// Claim: a small cluster counts for every call. A large cluster, and a namespace with many deleted agents,
// count once a minute however often they are asked.
func TestSizes_CountOnceAMinuteWhenLarge(t *testing.T) {
	for _, tt := range []struct{ agents, graves, counts uint64 }{{exactAgents, 0, 180}, {exactAgents + 1, 0, 3}, {0, exactAgents + 1, 3}} {
		synctest.Test(t, func(t *testing.T) {
			var s sizes
			counts := uint64(0)
			for range 180 {
				size, at, err := s.of(t.Context(), "n", tt.agents, time.Now(), func(string) (history.Size, error) {
					counts++
					return history.Size{Versions: counts, Graves: tt.graves}, nil
				})
				if err != nil || size.Versions != counts || time.Since(at) >= sizeLife {
					t.Fatalf("%+v of %s ago, %v", size, time.Since(at), err)
				}
				time.Sleep(time.Second)
			}
			if counts != tt.counts {
				t.Errorf("%+v: counted %d times", tt, counts)
			}
		})
	}
}
