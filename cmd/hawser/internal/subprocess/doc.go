// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package subprocess runs the child command of "hawser agent run", "lock" and "effect run". It
// stops the command and its descendants when hawser is interrupted or loses its claim or lock.
package subprocess
