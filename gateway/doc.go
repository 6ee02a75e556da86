// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package gateway serves Hawser over HTTP, for every language and for curl. A state is the body of
// a request or response, and everything else is JSON. docs/http.md shows how to use it.
//
// Each node runs a [Server], which calls that node through package client. So retries, deltas,
// fences and unknown outcomes work as they do for Go programs. A request can be retried at any
// node, because the headers carry everything that makes the retry safe.
//
// # Adding a route
//
// A route has three parts: a line in the table of routes.go, a struct that declares the parameters,
// and a method that receives the decoded struct and returns the response. openapi.json is generated
// from the struct's tags, and a test checks that the file is current. A struct that embeds space or
// named comes with a client for the caller's namespace. A response that the command line also
// prints belongs in internal/app/jsonview.
//
// # Access checks
//
// Before any handler runs, the server checks that the request names one of this node's hosts, and
// that no page of another site sent it from a browser. [Config.Identify] is the hook that
// identifies the caller.
//
// # Limits
//
// The server limits the number and total size of the requests that carry states. It rejects a
// request above these limits with hawser.CodeOverloaded, before reading the body. Large states also
// count against [Config.LargeStates], and one that can never fit gets hawser.CodeTooLarge. The server
// abandons a body that stalls. Every request needs a slot from internal/flowcontrol/connlimit. A route that
// waits must take wait_ms or embed lasting, so that connlimit counts it as a stream.
package gateway
