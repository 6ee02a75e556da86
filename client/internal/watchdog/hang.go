// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package watchdog distinguishes a hang from long work when a program has set no limit.
package watchdog

import "time"

// SeemsToHang is the suffix of the problem that an instance reports when this rule detects a hang.
// Supervisors match it, and the Python and TypeScript libraries send it too.
const SeemsToHang = "seems to hang"

// Quiet is the shortest time without progress that counts as a hang.
const Quiet = 20 * time.Second

// Long replaces Quiet while a takeover could do harm, such as during an effect.
const Long = 10 * time.Minute

// Limit returns the allowed time without progress, given the longest such period that has ended
// normally.
func Limit(longest time.Duration) time.Duration { return max(Quiet, 4*longest) }
