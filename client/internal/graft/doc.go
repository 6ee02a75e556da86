// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package graft keeps a waiting step's references valid when a transaction replaces the step's state,
// and finds the writes that conflict with that transaction.
//
// A part of a state is the content of a map, a slice or a pointer. A transaction changes a decoded copy
// of the state. [Origins] puts the step's own parts back wherever the copy's parts are unchanged. It
// never writes to the step's parts, because a merge by position would make a reference to one item
// refer to another. [Overlap] watches the remaining parts for writes.
//
// Every state is passed as a pointer. Nothing here is safe for concurrent use.
package graft
