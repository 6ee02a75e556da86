// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package faultfs

// Sweep does nothing, because this system cannot mount faultfs disks.
func Sweep() ([]string, error) { return nil, nil }
