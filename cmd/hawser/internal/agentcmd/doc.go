// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package agentcmd implements "hawser agent", "namespace", "lock" and "watch".
package agentcmd
