// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package benchcmd implements "hawser bench".
package benchcmd
