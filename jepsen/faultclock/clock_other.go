// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

//go:build !linux || !amd64

package faultclock

import (
	"errors"
	"time"
)

// Clock is the wall clock of a process; see the version for Linux on amd64.
type Clock struct{}

// Attach returns an error, because it requires Linux on amd64.
func Attach(int) (*Clock, error) {
	return nil, errors.New("setting the clock of one process requires Linux on amd64")
}

// Set does nothing.
func (*Clock) Set(time.Duration) error { return nil }
