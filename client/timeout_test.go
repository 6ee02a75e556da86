// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// Claim: a countdown satisfies the context contract whether or not Done was called. It ends at its
// extended limit, stays ended, and passes its error to derived contexts.
func TestCountdown_IsAContext(t *testing.T) {
	for _, waited := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := newCountdown(t.Context(), time.Second, nil)
			defer c.stop()
			if waited {
				c.Done()
			}
			c.extend(forever)
			time.Sleep(2 * time.Second)
			c.extend(2*time.Second - forever)
			if deadline, _ := c.Deadline(); c.Err() != nil || time.Until(deadline) != time.Second {
				t.Fatalf("%v are left: %v", time.Until(deadline), c.Err())
			}
			child, began := context.Context(c), time.Now()
			if waited {
				var cancel context.CancelFunc
				child, cancel = context.WithTimeout(c, time.Hour)
				defer cancel()
				<-child.Done()
			} else {
				time.Sleep(time.Second)
			}
			if err := child.Err(); !errors.Is(err, context.DeadlineExceeded) || time.Since(began) != time.Second {
				t.Errorf("after %v: %v", time.Since(began), err)
			}
			c.extend(time.Hour)
			if <-c.Done(); !errors.Is(c.Err(), context.DeadlineExceeded) || time.Since(began) != time.Second {
				t.Errorf("extended after its end: %v", c.Err())
			}
		})
	}
	parent, cancel := context.WithCancel(t.Context())
	c := newCountdown(parent, time.Hour, nil)
	defer c.stop()
	cancel()
	if <-c.Done(); !errors.Is(c.Err(), context.Canceled) {
		t.Errorf("after the end of its parent: %v", c.Err())
	}
}
