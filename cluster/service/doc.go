// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package service answers the public gRPC calls: it validates a request once,
// takes it to the leader, and reads from the node's own machine. Every call
// reaches its handler by a [Path].
//
// Any node takes any call. Writes run at the leader: a node that does not lead forwards them over
// the peer port and retries them, with the same request id, until it learns their outcome. Reads
// run here, on a snapshot that is at least as new as an index the leader confirmed.
//
// Data that is too long for one message travels in a stream. A node relays an incoming save or
// archive to the leader message by message. It does not retry, because only the caller has all the
// data. Until the node has forwarded the end of the stream, the call has certainly not been
// executed. The caller's retry reuses the parts that the leader has already logged. A node waits
// only a limited time for the other side of a stream. Each kind of call that needs much memory or
// an engine snapshot has a limited number of slots.
//
// A Service exists from the start of the process. Until the node belongs to a cluster
// ([Service.Start]), it answers every call with hawser.ErrUnavailable and the reason. During the
// restore of an archive it answers in the same way, except for Import and calls about the cluster.
// The package's goroutines stage parts, and none outlives its call.
package service
