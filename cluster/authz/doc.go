// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package authz authenticates callers and authorizes their calls, on every node and before any
// handler runs.
//
// A [Guard] acts at four points of a call. First, [Guard.Identify] identifies the caller by token
// or certificate. For a forwarded call it uses the caller that the forwarding node or the HTTP API
// names. Second, [Guard.Admit] and [Guard.Stream] check each agent in the request against the
// rules, as [Table] specifies. Third, [Guard.Submit] checks again on the leader before a command is
// proposed. It adds the checks that depend on state, such as the owner of a lease and the
// participants of a transaction. Fourth, the guard removes from responses the names of agents that
// the caller may not read, and limits lists to [Guard.Parts].
//
// # Guarantees
//
//   - Rules are held in memory, so a decision costs one lookup. The guard reloads them when the
//     state machine applies a change, before any caller sees the change's result.
//   - After a change, open streams are checked again, and those that are no longer allowed are
//     ended.
//   - If a node has not confirmed for two seconds that its rules are current, it confirms them
//     before it allows a read or rejects a call. If it cannot, it returns an error, and the caller
//     tries another node.
//   - A node that has found no leader for two seconds allows reads by the callers that were allowed
//     when it last had a leader. These callers learn nothing new.
//   - Anything that a caller may not see appears not to exist.
//
// Until rules are enforced, a Guard allows every call, and records a limited number of callers that
// it would have rejected.
//
// The package starts no goroutine. A Guard is safe for concurrent use.
package authz
