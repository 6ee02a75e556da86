// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package gateway serves Hawser over HTTP, for every language and for curl. A state is the body
// of a request or an answer, all else is JSON; docs/http.md shows how to use it.
//
// A [Server] stands on each node and calls that node through package client, so that retries,
// deltas, fences and unknown outcomes work as they do for Go programs. It keeps nothing that a
// repeat at another node would miss: what makes a write safe to repeat travels in its headers.
//
// # Adding a route
//
// A route is a line in the table of [Server] (routes.go), a struct that says which parameters
// it takes, and a method that gets them decoded and returns what is written. The struct's tags
// are the documentation too: openapi.json is made of them, and a test compares both.
//
// # Who may call
//
// Before any handler a request must name a host that is this node's, and must not come from
// another site's page in somebody's browser. [Config.Identify] has the place for finding out
// who calls.
//
// # Bounds
//
// Requests that carry states are bounded in number and in bytes together. What exceeds that is
// refused with hawser.CodeOverloaded before it is read. A body that stops coming is given up.
// Every request needs a place of internal/httproom. A route that waits takes wait_ms or embeds
// lasting, so that it counts as a stream there.
package gateway
