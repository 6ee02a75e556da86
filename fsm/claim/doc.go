// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package claim decides who owns what: leases, claims of agents, locks, the queues for them,
// and the fences that keep others from writing.
//
// A lease is opened, and resources are held under it. [Acquire] grants a resource or queues the
// lease for it. The holder gets a fencing token, which is good until the hold ends. A hold ends
// when its lease does ([EndLease]), when it is given back ([Release]), or from outside
// ([EndClaim]). In the last case the holder keeps its place until it has acknowledged the end, or
// its deadline has passed ([Succeed]). The package knows no deadlines: the leader, which has a
// clock, ends leases.
//
// Other commands ask [Claims.Authorise] whether a write is allowed, and [Claims.Owner] who owns an
// agent.
package claim
