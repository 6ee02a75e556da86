// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package disk_test

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser/internal/storage/disk"
)

// Claim: an operation is hung only if no operation completes within the limit, however long it
// takes itself.
func TestProgress_Hangs(t *testing.T) {
	const limit = 10 * time.Second
	for _, tt := range []struct {
		name    string
		others  time.Duration // the interval at which eight other disk operations complete; 0 if no other operation completes
		returns time.Duration // duration of the operation; 0 if it never returns
		want    bool
		after   time.Duration
	}{
		{"nothing returns", 0, 0, true, limit},
		{"others return", 9 * time.Second, 60 * time.Second, false, 0},
		{"others return for a while", 9 * time.Second, 0, true, 8*9*time.Second + limit},
		{"others return too seldom", 11 * time.Second, 0, true, limit},
		{"it returns", 0, 9 * time.Second, false, 0},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var p disk.Progress
				var returned atomic.Bool
				if tt.returns != 0 {
					time.AfterFunc(tt.returns, func() { returned.Store(true) })
				}
				began := time.Now()
				var others sync.WaitGroup
				defer others.Wait()
				others.Go(func() {
					for range 8 {
						if time.Sleep(tt.others); tt.others != 0 {
							p.RecordCompletion()
						}
					}
				})
				if got := p.Hangs(began, limit, returned.Load); got != tt.want {
					t.Errorf("hangs: %t, want %t", got, tt.want)
				}
				if took := time.Since(began); tt.want && took != tt.after {
					t.Errorf("known after %v, want %v", took, tt.after)
				}
			})
		})
	}
}
