// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package async

import (
	"context"
	"time"
)

// Sleep waits for d or until ctx is done. It returns false if ctx is done.
func Sleep(ctx context.Context, d time.Duration) bool {
	if d > 0 {
		timer := time.NewTimer(d)
		defer timer.Stop()
		select {
		case <-timer.C:
		case <-ctx.Done():
		}
	}
	return ctx.Err() == nil
}

// VirtualTime indicates that time is simulated. A simulation sets it before starting any client.
var VirtualTime bool
