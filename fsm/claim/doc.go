// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package claim implements ownership: leases, claims on agents, locks, their queues, and the fences
// that block other writers.
//
// Resources are held under a lease. [Acquire] grants a resource or queues the lease for it. The
// holder gets a fencing token, which is valid until the hold ends. A hold ends when its lease ends
// ([EndLease]), when it is released ([Release]), or when it is revoked ([EndClaim]). A revoked
// holder keeps the resource until it acknowledges the revocation or its deadline passes
// ([Succeed]). The package tracks no deadlines: the leader, which has a clock, ends leases.
//
// Other commands call [Claims.Authorise] to check that a write is allowed, and [Claims.Owner] to
// find an agent's owner.
package claim
