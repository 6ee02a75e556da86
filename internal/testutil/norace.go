// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

//go:build !race

package testutil

// Race reports whether the race detector is enabled.
const Race = false
