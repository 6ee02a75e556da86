// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package leader runs the jobs that only the leader does, such as removing old
// versions or ending leases.
//
// [Start] takes the jobs. Each of them starts when the node leads and serves, and
// gets a context that ends when the node steps down, and a [Term] with which it
// reads the state and proposes commands. So no job asks whether its node still leads.
//
// A leader can be deposed without knowing it yet, so the context may end late. A
// command that a newer term must refuse names the term for which it was made.
//
// # Goroutines
//
// A [Runner] owns one goroutine that waits for changes of the term, and one for each job while the
// node leads. The jobs of one term have returned before those of the next begin. Close ends and
// joins them all.
package leader
