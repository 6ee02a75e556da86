// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package iforest implements the isolation forest (Liu, Ting and Zhou, "Isolation Forest", ICDM
// 2008) that client/anomaly and the leader use to detect anomalous metric vectors. It has no clock
// or goroutine. The same seed and vectors give the same forest on machines of the same
// architecture.
package iforest
