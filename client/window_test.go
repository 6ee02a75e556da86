// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser/internal/flowcontrol"
)

// A node serves 1,000 calls per second, and each call initially has a timeout of half a second.
// Without the client's congestion window, only 500 of 4,000 simultaneous calls would finish in
// time. With the window, most do.
func TestWindow_FollowsTheNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWindow()
		const calls = 4000
		var p flowcontrol.AdaptiveTimeout
		var mu sync.Mutex
		queue, late, peak := 0, 0, 0
		var agents sync.WaitGroup
		for range calls {
			agents.Go(func() {
				place, err := w.acquire(t.Context(), 0)
				if err != nil {
					t.Error(err)
					return
				}
				defer place.release()
				mu.Lock()
				queue++
				peak = max(peak, queue)
				wait, peak := time.Duration(queue)*time.Millisecond, p.Limit()
				mu.Unlock()
				time.Sleep(wait)
				mu.Lock()
				defer mu.Unlock()
				queue--
				if place.answered, place.late = wait <= peak, wait > peak; place.late {
					late++
					p.Missed(peak)
				} else {
					p.Answered(wait)
				}
			})
		}
		agents.Wait()
		if late > calls/4 || peak <= 2*initialWindow/callWeight {
			t.Errorf("%d of %d calls were late, and %d were under way at most", late, calls, peak)
		}
		if w.used != 0 || len(w.waiting) != 0 {
			t.Errorf("at the end %d bytes are under way, and %d calls wait", w.used, len(w.waiting))
		}
	})
}

// The client's congestion window grows quickly for a distant node that can serve all calls at once.
func TestWindow_Opens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, began := newWindow(), time.Now()
		var agents sync.WaitGroup
		for range 4096 {
			agents.Go(func() {
				place, err := w.acquire(t.Context(), 0)
				if err != nil {
					t.Error(err)
				}
				time.Sleep(100 * time.Millisecond)
				place.answered = true
				place.release()
			})
		}
		agents.Wait()
		if took := time.Since(began); took > time.Second {
			t.Errorf("4,096 calls of 100 ms took %v", took)
		}
	})
}

func TestWindow_AdmitsInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWindow()
		large, err := w.acquire(t.Context(), maxWindow) // larger than the window, so it runs alone
		if err != nil {
			t.Fatal(err)
		}
		gone, leave := context.WithCancel(t.Context())
		var order []string
		for _, c := range []struct {
			name string
			ctx  context.Context
		}{{"first", t.Context()}, {"gone", gone}, {"second", t.Context()}} {
			go func() {
				place, err := w.acquire(c.ctx, maxWindow/2)
				if c.name == "gone" {
					if !errors.Is(err, context.Canceled) {
						t.Errorf("who left got %v", err)
					}
					return
				}
				if err != nil {
					t.Error(err)
				}
				order = append(order, c.name)
				place.release()
				place.release() // a second release does nothing
			}()
			synctest.Wait()
		}
		leave()
		synctest.Wait()
		if len(order) != 0 {
			t.Fatalf("%v did not wait for the large one", order)
		}
		large.release()
		synctest.Wait()
		if len(order) != 2 || order[0] != "first" || w.used != 0 {
			t.Errorf("entered: %v; %d bytes are left", order, w.used)
		}
	})
}
