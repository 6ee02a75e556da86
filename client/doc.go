// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package client saves and restores the states of AI agents in a Hawser cluster.
//
// # Tasks
//
//   - Run an agent that survives crashes: Run and Serve in package [github.com/hawserdb/hawser/client/agent].
//   - Connect: [Dial] and [ConfigFromEnv], or package [github.com/hawserdb/hawser/client/folder] without a cluster.
//   - Save and restore a state: [SaveJSON] and [RestoreJSON], or [Agent.Save] and [Agent.Restore] for bytes.
//   - Record a call of a model or a tool, so that it is not repeated: [EffectJSON].
//   - Send and read messages: [SendJSON], [Agent.Inbox] and [DecodeJSON].
//   - Ask an agent or a person: [AskJSON].
//   - Change several agents in one transaction: [TransactJSON] and [Participant].
//   - Be the only writer of an agent: [Agent.Claim].
//   - Read an agent's streamed output: [Agent.FollowStream].
//   - Return to an earlier version: [Agent.Versions] and [Agent.Rollback].
//   - Test against real nodes: package [github.com/hawserdb/hawser/hawsertest].
//
// A minimal program restores and saves one agent:
//
//	c, err := client.Dial(client.Config{Endpoints: []string{"127.0.0.1:7420"}})
//	agent := c.Agent("researcher-7")
//	cp, err := agent.Restore(ctx)   // hawser.ErrNotFound at the first start
//	v, err := agent.Save(ctx, state)
//
// # Conditions
//
// A handle from [Client.Agent] tracks a single sequence of versions. [Agent.Save] succeeds only if
// the head is still the version that this handle last restored or saved. A handle that has seen no
// version can only create the agent. If another writer saved in between, Save returns a
// *hawser.ConflictError, and the handle keeps its old position until it restores. [ExpectVersion]
// sets a different condition, and [Overwrite] removes the condition.
//
// # Retries and unknown outcomes
//
// Every save, rollback, fork and delete carries a request id. The client retries the call with the same
// id at another node, and the cluster executes the call at most once. If the call times out after an
// attempt was sent but not answered, the error is a *hawser.UnknownOutcomeError: the call may have been
// executed. The client never reports such a call as failed. It never reports a call as unknown that was
// certainly not executed. [Client.Outcome] asks whether the call was executed. [WithRequestID] retries
// the call, also from another process.
//
// The client retries most other writes too, but the cluster does not recognize every retry. For example,
// a late request can pin a version that was since unpinned. docs/reference/retries.md lists the rule of
// each call.
//
// After a save, rollback or delete with an unknown outcome, the handle remembers only the request
// id. The handle's next Save or Rollback first asks the cluster for that outcome. If the earlier
// call was executed, the handle moves to the version that the call created. Otherwise the handle
// keeps its position: both calls then expect the same head, so at most one can take effect. An
// agent that continues after an unknown outcome therefore loses no step and does not conflict with
// itself. (Keeping the content for a retry would reveal nothing more, and would cost each handle
// the memory of a whole state.)
//
// If a node rejects a token that Files.Token has since replaced, the client repeats the call, or
// reopens the stream, with the new token.
//
// # Deltas and large states
//
// A save sends only what changed. For each agent, the client caches the newest state that it saved
// or restored, up to [Config.MaxCachedBytes] in total. The next save is a delta against the cached
// state. Before sending a delta, the client applies it and checks the result. The client sends the
// whole state if the head is not cached, if the delta saves too little, if the chain of deltas gets
// long, or if a node asks for the whole state. Callers notice no difference.
//
// A restore fetches only the changes since the cached state, and always checks the SHA-256 of the
// whole state. Content above 128 KiB travels in parts.
//
// A save needs memory for the state, the old cached copy and the new cached copy. Compressing and
// sending a large state adds a few parts. A restore needs memory for two states and the cached
// copy.
//
// # Time
//
// [Config.RequestTimeout] is the time budget of a whole call, including retries, unless the context
// ends earlier. An attempt gets 500 ms, then the client tries another endpoint. This limit doubles
// with each round through the endpoints. If there is no other endpoint, the attempt gets the
// remaining budget. After an upload has stalled, the next attempt gets at least half of the
// remaining budget. Each MiB of state adds 100 ms to an attempt. For states of 128 KiB or more,
// each MiB also adds 200 ms to the budget.
//
// Both timers pause while a state is being sent or received, so a slow connection causes no
// failure. An attempt that breaks after transferring data costs up to a quarter of the timeout. To
// bound the whole time, give the context a deadline. Once they have begun, [Client.Verify],
// [Client.Export] and [Client.Import] are bounded only by their context.
//
// # Nodes
//
// Any node accepts any call. List all nodes in Endpoints of the [Config]: a program that knows only
// one node cannot start while that node is down. Every response names the leader. Once the client
// is connected to the leader, it sends writes and linearizable reads there. After an endpoint
// fails, the client tries it last for a while. If a name has several addresses, each address counts
// as an endpoint. While the name server is slow or down, the client uses the last known addresses.
//
// If a connection is silent for about a second while a call waits, the client opens another one to
// the same address. If the new connection responds first, calls, streams and lease renewals move to
// it. Opening a connection may take 20 s, and calls try the other endpoints meanwhile.
//
// A client stays with one cluster: [Config.Cluster] if set, otherwise the cluster to which most
// endpoints belong at the first call. If an endpoint later belongs to another cluster, the client
// logs that and stops using the endpoint. If no endpoint is left, calls fail with
// hawser.ErrWrongCluster. The client follows only a cluster that was restored as the replacement of
// its own cluster; see [Client.Continue].
//
// With several endpoints, the client's cluster is unconfirmed until more than half of them are
// known to belong to it. Until then, the client reads, and works with agents that already exist. A
// call that would create something, or would report an agent as not found, fails with
// hawser.ErrUnavailable after the call's timeout. When more endpoints respond, the client either
// confirms its cluster or switches to the cluster of the majority. After a switch, it has lost its
// claims in the first cluster.
//
// All types are safe for concurrent use. [Client.Close] ends and joins the goroutines that the
// client has started. These renew leases, look up names, probe silent connections, and poll
// the endpoints while the cluster is unconfirmed.
package client
