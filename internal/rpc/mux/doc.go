// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package mux multiplexes small calls between a client and a node over one gRPC stream.
//
// A separate ("direct") gRPC call costs both sides several times as much as a save costs the node.
// On a stream, all calls that arrive while a message is in flight share the next message, and so do
// their responses. Otherwise each call behaves like a direct call: it has a deadline, can be
// canceled, is answered when it is ready, passes the interceptors of both sides, and ends with the
// same error.
//
// A [Client] is the client side of a connection and must be its innermost interceptor. It opens a
// stream when calls arrive and closes it after an idle period. Large calls bypass the stream. All calls
// bypass it while the node rejects streams. The [Server] is the node side, where each call begins in
// session.dispatch.
//
// A client in the node's own process needs no stream at all; see [Server.Local].
package mux

import hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"

const (
	// maxRequest is the maximum size of a multiplexed request. A larger request gains little and
	// would delay the calls behind it.
	maxRequest = 32 << 10
	// maxMessage is the approximate maximum size of a message that batches calls or responses.
	maxMessage = 128 << 10
	// maxCalls limits the unanswered calls on a stream. Further calls are made directly.
	maxCalls = 4096
	// traceParent is the only metadata key whose value may differ between the calls on a stream.
	traceParent = "traceparent"
)

// multiplexed is the set of methods that can be multiplexed. Their requests and responses are a few
// KiB regardless of the cluster's size. A restore is multiplexed only if its response is small, and
// a transaction only up to its first response. A voting session's response has at most 384 KiB.
var multiplexed = map[string]bool{
	hawserv1.State_Save_FullMethodName:                 true,
	hawserv1.State_Restore_FullMethodName:              true,
	hawserv1.State_SaveAll_FullMethodName:              true,
	hawserv1.State_Show_FullMethodName:                 true,
	hawserv1.State_Outcome_FullMethodName:              true,
	hawserv1.State_Fork_FullMethodName:                 true,
	hawserv1.State_Rollback_FullMethodName:             true,
	hawserv1.Transactions_Transact_FullMethodName:      true,
	hawserv1.Transactions_ExchangeVotes_FullMethodName: true,
	hawserv1.Transactions_Vote_FullMethodName:          true,
	hawserv1.Transactions_Decide_FullMethodName:        true,
	hawserv1.Transactions_Acknowledge_FullMethodName:   true,
	hawserv1.Messages_Send_FullMethodName:              true,
	hawserv1.Effects_BeginEffect_FullMethodName:        true,
	hawserv1.Effects_FinishEffect_FullMethodName:       true,
	hawserv1.Streams_AppendStream_FullMethodName:       true,
}

// CanMultiplex reports whether the calls of a method can share a stream.
func CanMultiplex(method string) bool { return multiplexed[method] }
