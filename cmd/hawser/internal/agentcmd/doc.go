// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package agentcmd implements "hawser agent", "namespace", "queue", "stream", "lock" and "watch".
package agentcmd
