// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package wire

import "github.com/hawserdb/hawser"

// AbsentError is the "not found" error for an agent whose next version number is above 1. That is
// the case after a delete, and for any new agent of a namespace that has dropped a tombstone. The
// cluster recognizes the retry of a write that creates such an agent only if the write's request id
// contains Highest.
type AbsentError struct {
	Err        *hawser.Error
	Generation hawser.Generation
	// Highest is the highest version number that is already used.
	Highest uint64
}

// Error implements error.
func (e *AbsentError) Error() string { return e.Err.Error() }

// Unwrap returns the "not found" error.
func (e *AbsentError) Unwrap() error { return e.Err }
