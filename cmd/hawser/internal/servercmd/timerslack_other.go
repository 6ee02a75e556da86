// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package servercmd

// raiseTimerSlack does nothing, because only Linux has timer slack.
func raiseTimerSlack() {}
