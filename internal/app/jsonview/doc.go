// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package jsonview defines the JSON responses shared by the HTTP API (gateway) and the command line
// (cmd/hawser). Each response is a struct with a function OfX that fills it from a Go API value.
//
// To add a field, add it to the struct and its function, and run "make reference". The doc and enum
// tags are copied to openapi.json.
//
// Keys are stable: add, never rename. Times are in UTC. A list or map that is always present is
// never null.
//
// The structs follow the HTTP API. The command line released a few keys in other forms, and
// converts those itself.
package jsonview
