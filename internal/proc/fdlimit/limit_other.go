// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

//go:build !unix

package fdlimit

import "math"

// Limit returns math.MaxInt32, because this system has no limit on open files.
func Limit() int { return math.MaxInt32 }
