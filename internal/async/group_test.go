// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package async

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// Group.Every runs its function immediately and at each tick. Close waits for a running call.
func TestGroup_CloseJoins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g Group
		rounds, ended := 0, false
		g.Every(time.Second, func(context.Context) { rounds++ })
		g.Go(func(ctx context.Context) {
			<-ctx.Done()
			time.Sleep(time.Minute)
			ended = true
		})
		time.Sleep(2500 * time.Millisecond)
		g.Close()
		if rounds != 3 || !ended {
			t.Errorf("%d rounds, ended: %v", rounds, ended)
		}
		g.Close()
		new(Group).Close()
	})
}

// Claim: f is not called after the context is done, even if a tick is pending.
func TestEvery_EndsWithItsContext(t *testing.T) {
	for range 20 { // select picks randomly between ready cases
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			calls := 0
			Every(ctx, time.Second, func() {
				if calls++; calls == 3 {
					cancel()
					time.Sleep(2 * time.Second)
				}
			})
			if calls != 3 {
				t.Fatalf("called %d times", calls)
			}
		})
	}
}
