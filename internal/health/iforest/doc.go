// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package iforest is the isolation forest (Liu, Ting and Zhou, "Isolation Forest", ICDM 2008) by
// which client/anomaly and the leader judge vectors of metrics. It has no clock and no goroutine.
// The same seed and vectors give the same forest, on machines of one kind.
package iforest
