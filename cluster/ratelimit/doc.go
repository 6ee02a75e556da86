// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package ratelimit enforces the limits of identities and namespaces on calls, bytes and streams. The
// node that first receives a call counts it, so a forwarded call is not counted again. The
// exception is the limit on the saves of each agent: the leader also counts forwarded saves.
//
// A call above a limit is refused with hawser.ErrOverloaded before any of it is executed. The error
// says when to retry, and clients of every version retry such a call after a pause. A stream that
// moves too much is slowed down instead. The calls of the service Cluster are free, so that limits
// can be changed.
//
// Without limits a call costs one comparison. [Count] is a job of the leader, which makes the
// machine count the stored data of a namespace that has a new limit.
package ratelimit
