// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package auth defines the types of access control: roles, rules, tokens and callers.
//
// It uses no clock, network or storage. Package fsm/access stores tokens and rules, and package
// cluster/authz authenticates and authorizes each request.
//
// The authenticating interceptor puts a [Caller] in the request's context, where rate limits,
// auditing and authorization read it. All values are safe for concurrent use once created.
package auth
