// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package watch delivers the state machine's events to subscribers on one node.
//
// A [Hub] receives every entry that the local state machine applies, in order, and keeps the newest
// events in an in-memory ring. A [Subscription] is a position in that order with a [Filter].
// [Subscription.Next] returns the events after the position.
//
// # Guarantees
//
// A subscription delivers the events that match its filter in revision order, without gaps or
// duplicates. The events of one revision are delivered together. If a subscriber is slow or starts
// in the past, the ring may no longer hold its events. The subscription then reads them in batches
// from the state machine's event log. If that log has dropped them too, the error is a
// *hawser.CompactedError. A subscriber that had caught up and then falls too far behind fails with
// hawser.ErrOverloaded.
//
// When the state is replaced ([Hub.Reset]), or is ahead of the entries that the hub has seen, the
// hub empties the ring. All subscribers then resume from the event log.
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
