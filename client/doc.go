// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package client saves and restores the states of AI agents in a Hawser
// cluster.
//
//	c, err := client.Dial(client.Config{Endpoints: []string{"127.0.0.1:7420"}})
//	agent := c.Agent("researcher-7")
//	cp, err := agent.Restore(ctx)   // hawser.ErrNotFound at the first start
//	v, err := agent.Save(ctx, state)
//
// # Conditions
//
// A handle from [Client.Agent] stands for one line of work. Its [Agent.Save]
// is conditional on the head that the same handle last restored or saved; a
// handle that has seen nothing may only create. Whoever else saved in between
// causes a *hawser.ConflictError, and the handle keeps its old position until
// it restores. [ExpectVersion] names another condition, [Overwrite] none.
//
// # Repeating and unknown outcomes
//
// Every mutating call carries a request id, made once. The client repeats the
// call under the same id at another node, and the cluster executes it once.
// When time runs out after an attempt was sent and no answer came, the error
// is a *hawser.UnknownOutcomeError: the call may have been executed. It is
// never reported as failed, and a call that was certainly not executed is
// never reported as unknown. [Client.Outcome] asks what became of it,
// [WithRequestID] repeats it, from another process if need be.
//
// A handle remembers the id of its last unknown save, rollback or delete, and
// nothing else of it. Its next Save or Rollback first asks the cluster for that outcome: if it was
// executed, the handle's position moves to what it made, otherwise it stays,
// and since both are conditional on the same head at most one of them can take
// effect. So an agent that goes on after an unknown outcome neither loses a
// step nor conflicts with itself. (Keeping the content to repeat it would tell
// no more and cost the memory of a whole state for each handle.)
//
// # Differences and large states
//
// A save costs what changed. The client keeps a copy of the newest state that
// it saved or restored of each agent, all of them within
// [Config.MaxCachedBytes], and sends the next save as the difference to it,
// after it rebuilt the state from that and compared. Where it holds no copy of
// the head, where the difference is not worth it or a chain of them gets long,
// and where a node asks for it, it sends the whole state; callers see none of
// that. A restore fetches only what came after the copy, and checks the SHA-256
// of the whole state in any case. Above 128 KiB what is sent goes in parts. A
// save needs memory for the state, the copy before and the copy after; packing
// and sending a large one adds a few parts. A restore needs it for two states
// beside the copy.
//
// # Time
//
// [Config.RequestTimeout] is the budget of a whole call with all its
// repetitions, unless the context ends earlier. One attempt gets 500 ms, twice
// that in each round through the endpoints, and goes on at another endpoint;
// where there is no other, it gets all that is left. After an upload has stood still, the next
// attempt gets at least half of what is left. A state adds 100 ms for each
// MiB to an attempt, and from 128 KiB on twice that to the budget.
//
// Both clocks stand still while a state is being sent or received, so a slow line
// is no failure. An attempt that breaks after it has moved costs up to a quarter of
// the timeout. To bound the whole time, give the context a deadline.
// [Client.Verify], [Client.Export] and [Client.Import] are bounded by their
// context alone once they have begun.
//
// # Nodes
//
// Any node takes any call. Name all nodes in Endpoints of the [Config]: a program that
// knows only one cannot start while that one is down. The client learns from every
// answer who leads and sends writes and linearizable reads there, once a connection to
// it stands. Endpoints that fail are tried last
// for a while. A name with several addresses counts as an endpoint for each of them.
//
// A client stays with one cluster: the one of most of its endpoints at the first call, or
// that of [Config.Cluster]. Endpoints that come to belong to another cluster are logged and
// not used, and when there are no others calls fail with hawser.ErrWrongCluster. Only a
// cluster that was restored to take the place of the client's own is followed; see
// [Client.Continue].
//
// While no more than half of several endpoints are known to belong to a cluster, the client is
// not sure that it is its own. It reads there and works with agents that exist there. Whatever
// would make something new, and "not found" for an agent, is refused with hawser.ErrUnavailable
// after the time of a call. When more endpoints answer, the client becomes sure, or goes over to
// the cluster of most of them, and loses the claims that it held in the other one.
//
// All types are safe for concurrent use. [Client.Close] ends and joins the goroutines that the
// client has started: for leases, for streams that only listen, and while it is not sure of its
// cluster.
package client
