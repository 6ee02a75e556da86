// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package cut records the current versions of several agents at one revision, and rolls the agents
// back to them.
//
// Retention keeps the versions of a cut, and package inbox keeps its pending messages. [RollbackCut]
// appends a copy of each version, restores the agents' inboxes, aborts their undecided transactions and
// ends their claims: all at one revision, or nothing. Its report names the work that it cannot undo.
package cut
