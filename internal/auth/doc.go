// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package auth defines the vocabulary of access control: roles, rules, tokens and callers.
//
// It is pure: no clock, no network, no storage. Package fsm/access stores
// tokens and rules, package cluster/authz finds the caller of each request and
// decides.
//
// A [Caller] travels in the context of a request, from the interceptor that
// found it to whatever counts, records or refuses. All values are safe for
// concurrent use once they are made.
package auth
