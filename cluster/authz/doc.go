// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package authz decides who may do what, on every node and before any handler.
//
// A [Guard] acts at four points of a call. First, [Guard.Identify] identifies the caller by token
// or certificate. For a forwarded call it takes the caller that the forwarding node or the HTTP API
// names. Second, [Guard.Admit] and [Guard.Stream] check each agent in the request against the
// rules, as [Table] specifies. Third, [Guard.Submit] checks again at the leader before a command is
// proposed. It adds facts that only the state has: who owns a lease, and who takes part in a
// transaction. Fourth, the guard removes from answers the names of agents that the caller may not
// read, and limits lists to [Guard.Parts].
//
// # Promises
//
//   - Rules are in memory. The guard reloads them when the machine applies a change, before any
//     caller sees the change's result. A decision costs a look-up.
//   - After a change the open streams are judged again, and those that are no longer allowed end.
//   - If a node has not confirmed for two seconds that its rules are current, it asks before it
//     allows a read or refuses a call. If it gets no answer, it reports that, and the caller tries
//     another node.
//   - A node that has found no leader for two seconds allows reads by the callers who were allowed
//     when it last had a leader. These callers learn nothing new.
//   - Anything that a caller may not see appears not to exist.
//
// Until rules are enforced a Guard refuses nothing, and remembers in bounded memory whom it would
// have refused.
//
// The package starts no goroutine. A Guard is safe for concurrent use.
package authz
