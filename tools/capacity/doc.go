// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package capacity computes from measured costs how many saves one cluster sustains. It
// writes the tables of docs/performance.md: make generate NAME=costs.
package capacity
