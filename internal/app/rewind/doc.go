// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package rewind reports the consequences of returning agents to earlier versions: the work that
// starts, the messages that are lost or stay, and the transaction ids that are undone or unprotected.
// Rollbacks, cuts, undeletes and partial restores all use this report.
//
// The package only reads. It uses labels, inboxes, histories and the transaction log, and never an
// agent's state. A failed read becomes a finding, so that it cannot prevent a recovery.
package rewind
