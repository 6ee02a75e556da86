// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser/fsm/history"
)

// Claim: a small cluster recounts the size of a namespace for every call. In a large cluster, or
// for a namespace with many deleted agents, the size is counted once a minute, however many calls
// ask for it.
func TestSizes_CountOnceAMinuteWhenLarge(t *testing.T) {
	for _, tt := range []struct{ agents, graves, counts uint64 }{{exactAgents, 0, 180}, {exactAgents + 1, 0, 3}, {0, exactAgents + 1, 3}} {
		synctest.Test(t, func(t *testing.T) {
			var s sizeCache
			counts := uint64(0)
			for range 180 {
				size, at, err := s.of(t.Context(), "n", tt.agents, time.Now(), func(string) (history.Size, error) {
					counts++
					return history.Size{Versions: counts, Trashed: tt.graves}, nil
				})
				if err != nil || size.Versions != counts || time.Since(at) >= sizeCacheTTL {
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

// Claim: a slow count of a namespace's size does not delay a caller whose namespace has a cached
// size, and delays no caller beyond its deadline. Callers that wait for the same namespace share
// one count.
func TestSizes_BesideASlowCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s sizeCache
		var counts atomic.Int64
		ask := func(ctx context.Context, namespace string) (time.Duration, error) {
			begin := time.Now()
			_, _, err := s.of(ctx, namespace, exactAgents+1, begin, func(string) (history.Size, error) {
				counts.Add(1)
				time.Sleep(10 * time.Second)
				return history.Size{}, nil
			})
			return time.Since(begin), err
		}
		if _, err := ask(t.Context(), "kept"); err != nil {
			t.Fatal(err)
		}
		var callers sync.WaitGroup
		for range 3 {
			callers.Go(func() {
				if took, err := ask(t.Context(), "slow"); err != nil || took != 10*time.Second {
					t.Errorf("the slow count took %v: %v", took, err)
				}
			})
		}
		synctest.Wait()
		if took, err := ask(t.Context(), "kept"); err != nil || took != 0 {
			t.Errorf("the kept size took %v: %v", took, err)
		}
		short, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if took, err := ask(short, "other"); !errors.Is(err, context.DeadlineExceeded) || took != time.Second {
			t.Errorf("a caller with one second waited %v: %v", took, err)
		}
		if callers.Wait(); counts.Load() != 2 {
			t.Errorf("counted %d times, want 2", counts.Load())
		}
	})
}
