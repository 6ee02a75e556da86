// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package hawser defines the types, limits and errors that are shared by the servers, clients and
// tools of Hawser, a Raft-replicated store for the state of AI agents. It imports no other Hawser
// package.
//
// # Terms
//
//   - An agent is a named identity, namespace/name, independent of the process that runs it
//     ([AgentID]).
//   - An instance is one running process of an agent.
//   - A version is one immutable saved state of an agent ([Version]). Versions are never renumbered.
//     An agent's numbers start at 1, or higher in an old namespace. The newest version is the head.
//   - A revision counts the commands that changed the cluster ([Revision]).
//   - A generation is one lifetime of the cluster ([Generation]). Version and revision numbers are
//     unique within a generation.
//   - A request id makes a mutating call safe to retry ([RequestID]).
//   - A fence proves ownership of an agent or a lock ([Fence]).
//   - A voter is a node that votes. A standby replicates the log without voting.
//
// # Errors
//
// Every Hawser error carries a [Code]. To test for a code, use errors.Is with a sentinel, as in
// errors.Is(err, hawser.ErrConflict). To get details, use errors.As with a typed error such as
// [ConflictError] or [UnknownOutcomeError]. [Code.Retry] reports whether a retry can help.
//
// [Client programs] import the client package, which returns these types.
//
// [Client programs]: https://pkg.go.dev/github.com/hawserdb/hawser/client
package hawser
