// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package watch tells subscribers on one node what the state machine does.
//
// A [Hub] sees every entry that the local machine applies, in order, and keeps the newest events in
// a ring in memory. A [Subscription] is a place in that order and a [Filter]; [Subscription.Next]
// returns what comes after the place.
//
// # Promises
//
// A subscription delivers the events that match its filter in the order of their revisions: none is
// left out, none comes twice, and those of one revision come together. If a subscriber is slow or
// starts in the past, the ring may no longer hold its events. The subscription then reads them in
// batches from the machine's event log. If that log has dropped them too, the error is a
// *hawser.CompactedError. A subscriber that had caught up and then falls too far behind ends with
// hawser.ErrOverloaded.
//
// When the machine's state is replaced ([Hub.Reset]), or is ahead of the entries that the hub has
// seen, the hub empties the ring. All subscribers then resume from the event log.
//
// # Cost
//
// A waiting subscription is in one list: the list for its agent, prefix or namespace. The hub
// compares an event only with the subscriptions in the matching lists. A woken subscription leaves
// its list until it has caught up, so a slow subscriber costs nothing. No event is copied until a
// subscriber asks for it. A subscription has no buffer and no goroutine.
//
// # Concurrency
//
// Only one goroutine at a time may call [Hub.OnApplied] and [Hub.Reset], or use a Subscription.
// Everything else is safe for concurrent use. The package starts no goroutine.
package watch
