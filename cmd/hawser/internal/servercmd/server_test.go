// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package servercmd

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// Claim: if a node hangs while closing, as on a hung disk, the process still exits, with an error.
// If the node closes in time, the process waits for it.
func TestCloseWithin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), StopTimeout)
		defer cancel()
		release := make(chan struct{})
		defer close(release)
		begin := time.Now()
		err := closeWithin(ctx, func(context.Context) error { <-release; return nil })
		if !errors.Is(err, context.DeadlineExceeded) || time.Since(begin) > StopTimeout+time.Second {
			t.Errorf("hung: %v after %v", err, time.Since(begin))
		}
	})
	failed := errors.New("could not be closed")
	if err := closeWithin(t.Context(), func(context.Context) error { return failed }); !errors.Is(err, failed) {
		t.Errorf("failed: %v", err)
	}
}
