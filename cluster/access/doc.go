// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package access decides who may do what, on every node and before any handler.
//
// A [Guard] has four parts in a call. [Guard.Identify] finds out who calls: by a token, by a
// certificate, or, for a call that another node or the HTTP API hands on, by what that says of the
// caller. [Guard.Admit] and [Guard.Stream] compare what the request names with the rules: each
// agent of it by itself, as [Table] says. [Guard.Submit] does so again at the leader before a command
// is proposed, with what only the state tells: whose a lease is, who takes part in a transaction.
// Answers lose the names of agents that the caller may not read, and lists have only [Guard.Parts].
//
// # Promises
//
//   - Rules are in memory, renewed when the machine applies a change, before anybody learns of its
//     result. A decision costs a look-up.
//   - After a change the open streams are judged again, and those that are no longer allowed end.
//   - A node that has not heard for two seconds whether its rules are the newest asks before it lets somebody
//     read, and before it refuses anybody. If it gets no answer it says so, and the caller goes to another node.
//   - A node that has looked for a leader in vain for two seconds lets those read who might when it last had
//     one. It tells them nothing new.
//   - What a caller may not see is to it as what does not exist.
//
// Until rules are enforced a Guard refuses nothing, and remembers in bounded memory whom it would
// have refused.
//
// The package starts no goroutine. A Guard is safe for concurrent use.
package access
