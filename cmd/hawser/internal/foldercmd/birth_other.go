// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

//go:build !linux && !darwin && !windows

package foldercmd

// birthTime returns 0, which means that the time is unknown.
func birthTime(string) int64 { return 0 }
