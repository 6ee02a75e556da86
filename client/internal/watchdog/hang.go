// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package watchdog distinguishes a hang from long work when a program has set no limit.
package watchdog

import "time"

// SeemsToHang ends the problem that an instance reports when this rule finds a hang. Supervisors look
// for it, and the libraries for Python and TypeScript write it too.
const SeemsToHang = "seems to hang"

// Quiet is the shortest silence that counts as a hang.
const Quiet = 20 * time.Second

// Long is the shortest silence that counts as a hang while a takeover could do harm, such as during
// an effect.
const Long = 10 * time.Minute

// Limit returns how long a program may be silent whose longest silence so far has ended well.
func Limit(longest time.Duration) time.Duration { return max(Quiet, 4*longest) }
