// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser/internal/storage/disk"
)

func TestAppendLatency(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p appendLatency
		want := func(took time.Duration) {
			t.Helper()
			if got := p.current(); got != took {
				t.Errorf("appends take %v, want %v", got, took)
			}
		}
		want(0)
		end := p.begin()
		time.Sleep(time.Second)
		want(time.Second) // the append is still in progress
		time.Sleep(time.Second)
		end()
		want(2 * time.Second)
		end = p.begin()
		time.Sleep(time.Millisecond)
		want(2 * time.Second) // the previous append took longer than the current one
		end()
		want(time.Millisecond)
		time.Sleep(latencyWindow)
		want(0)
	})
}

// Claim: the slowest write is reported for five to ten seconds, and a write in progress counts as
// stuck while no disk write completes.
func TestAppendLatency_Disk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := appendLatency{progress: &disk.Progress{}}
		want := func(d Disk) {
			t.Helper()
			if got := p.disk(); got != d {
				t.Errorf("got %+v, want %+v", got, d)
			}
		}
		want(Disk{})
		end := p.begin()
		time.Sleep(3 * time.Second)
		want(Disk{Append: 3 * time.Second, Slowest: 3 * time.Second, Stuck: 3 * time.Second})
		p.progress.RecordCompletion() // a write to another file completes
		time.Sleep(time.Second)
		want(Disk{Append: 4 * time.Second, Slowest: 4 * time.Second, Stuck: time.Second})
		end()
		end = p.begin()
		time.Sleep(time.Millisecond)
		end()
		want(Disk{Append: time.Millisecond, Slowest: 4 * time.Second})
		time.Sleep(latencyWindow)
		want(Disk{Slowest: 4 * time.Second})
		time.Sleep(latencyWindow)
		want(Disk{})
	})
}
