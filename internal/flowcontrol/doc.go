// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package flowcontrol limits concurrency and rates, and adapts timeouts to load.
//
// [Places] divides a fixed number of places among identities, so that no identity can take all.
//
// A [Pacer] keeps the background work of a node from slowing down its saves.
//
// Archives, verification, nodes that catch up and retention move many bytes. They work in small
// pieces and rest after each one: the rest is as long as the piece took, or several times as long
// while commits are slower than usual. The pace therefore follows disk and processor. Background
// work always goes on, and does not rest while nothing is committed.
//
// A [Throttle] holds work that moves many bytes to a rate, so that it leaves
// disk, line and processor to what is more urgent.
//
// [Patience] learns how long a node takes to answer, as TCP does for its segments. A caller
// that abandons a busy node sends the same work elsewhere, and so increases the load.
package flowcontrol
