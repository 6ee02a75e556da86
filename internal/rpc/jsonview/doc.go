// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package jsonview describes Hawser's answers as JSON, once for the HTTP API (gateway) and the command
// line (cmd/hawser). Each answer is a struct, and a function OfX that fills it from a value of the Go API.
//
// To add a field to an answer, add it to the struct and to its function, and run "make reference".
// The tags doc and enum go into openapi.json.
//
// Keys are stable: add, never rename. Times are in UTC. A list or map that is always there is never null.
//
// The structs have the forms of the HTTP API. The command line released a few keys in other forms:
// cmd/hawser/views.go lists all of them.
package jsonview
