// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package flowcontrol limits concurrency and rates, and adapts timeouts to load.
//
// [FairSemaphore] divides a fixed number of slots among identities, so that no identity can take them all.
//
// A [Pacer] keeps a node's background work from slowing down its saves. Backups, verification,
// catch-up and retention work in small chunks and pause after each one. The pause is as long as the
// chunk took, or several times as long while commits are slower than usual, so the pace adapts to
// the disk and CPU. Background work always makes progress, and does not pause while nothing is
// being committed.
//
// A [Throttle] limits the byte rate of bulk work, to leave disk, network and CPU capacity for more
// urgent work.
//
// A [Memory] limits the bytes of the large states that a node holds at once.
//
// A [Window] limits the bytes in flight to a peer, and [RoundTrip] estimates the distance to that peer.
//
// [AdaptiveTimeout] estimates a node's response time, like TCP's retransmission timer. A fixed timeout
// would make callers abandon a busy node and resend the work elsewhere, which increases the load.
package flowcontrol
