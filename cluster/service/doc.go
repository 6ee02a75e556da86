// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package service implements the public gRPC API. It validates each request once, routes writes to
// the leader, and serves reads from the local state machine. Every call passes through a [Interceptor]
// before it reaches its handler.
//
// Any node accepts any call. Writes run on the leader. A follower forwards them over the peer port,
// and retries them with the same request ID until it learns their outcome. Reads run locally, on a
// snapshot that is at least as new as an index that the leader confirmed.
//
// Data that is too large for one message is streamed. A node relays an incoming save or archive to
// the leader message by message. It does not retry, because only the caller has all the data. Until
// the node has forwarded the end of the stream, the call has definitely not been executed. The
// caller's retry reuses the parts that the leader has already logged. A node waits only a limited
// time for the other side of a stream. Each kind of call that needs much memory or an engine
// snapshot has a limited number of slots.
//
// A Service exists from the start of the process. Until the node belongs to a cluster
// ([Service.Start]), it answers every call with hawser.ErrUnavailable and the reason. During the
// restore of an archive it answers in the same way, except for Import and calls about the cluster.
// The package's goroutines stage parts, and none outlives its call.
package service
