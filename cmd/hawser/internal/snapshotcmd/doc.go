// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package snapshotcmd implements the commands for archives: "hawser snapshot", "backup" and
// "recover archive".
package snapshotcmd
