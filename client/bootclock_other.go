// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

//go:build !linux && !darwin

package client

import "time"

// bootNow reads a monotonic clock that may stop while the machine is suspended. The client then
// detects a lost claim only with the cluster's next response. The fence still protects saves.
func bootNow() time.Duration { return monotonicNow() }
