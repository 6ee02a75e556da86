// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package leader runs the jobs that only the leader does, such as removing old versions or expiring
// leases.
//
// [Start] takes the jobs. Each job starts when the node becomes the serving leader. It receives a
// context that is canceled when the node steps down, and a [Term] with which it reads the state and
// proposes commands. Jobs therefore never check whether their node still leads.
//
// A leader can be deposed without knowing it yet, so the context may be canceled late. A command
// that must be rejected in a newer term carries the term in which it was created.
//
// # Goroutines
//
// A [Runner] owns one goroutine that waits for term changes, and one for each job while the node
// leads. The jobs of one term return before those of the next term start. Close stops all of them
// and waits for them.
package leader
