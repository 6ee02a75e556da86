// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package ratelimit enforces the limits of identities and namespaces on calls, bytes and streams.
// The node that first receives a call counts it, so a forwarded call is not counted again. The
// exception is the per-agent save limit, for which the leader also counts forwarded saves.
//
// A call above a limit is rejected with hawser.ErrOverloaded before any of it is executed. The
// error specifies when to retry, and clients of every version retry such a call after a pause. A
// stream that transfers too much is throttled instead. Calls to the Cluster service are exempt, so
// that limits can always be changed.
//
// Without limits a call costs one comparison. [Count] is a leader job that makes the state machine
// count the stored data of a namespace that has a new limit.
package ratelimit
