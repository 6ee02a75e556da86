// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package pacer keeps the background work of a node from slowing down its saves.
//
// Archives, verification, nodes that catch up and retention move many bytes. They work in small
// pieces and rest after each one: the rest is as long as the piece took, or several times as long
// while commits are slower than usual. The pace therefore follows disk and processor. Background
// work always goes on, and does not rest while nothing is committed.
package pacer
