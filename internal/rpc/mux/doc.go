// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package mux carries short calls between a client and a node together, in one stream.
//
// A separate gRPC call costs both sides several times as much as a save costs the node. In a
// stream, all calls that arrive while a message is in flight share the next message, and so do
// their answers. Otherwise each call behaves like a separate call: it has a deadline, can be
// canceled, is answered when it is ready, passes the interceptors of both sides, and ends with the
// same error.
//
// A [Line] is the client's end of a connection. It is the innermost interceptor of its calls. It
// opens a stream when calls arrive, and closes the stream after an idle period. Calls that are not
// short bypass the stream. All calls bypass it while the node accepts no stream, as with a node of
// an earlier release. The [Server] is the node's end, where each call begins in session.take.
package mux

import hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"

const (
	// maxRequest is the longest request that is carried. A longer one gains little and would
	// hold up those behind it.
	maxRequest = 32 << 10
	// maxMessage is how long a message of several calls or answers becomes, about.
	maxMessage = 128 << 10
	// maxCalls bounds the calls of a stream that are not answered. Further ones go alone.
	maxCalls = 4096
	// traceParent is the key of the metadata that differ from call to call.
	traceParent = "traceparent"
)

// short are the methods that are carried: request and answer are a few KiB, however much there
// is in the cluster. A restore is carried if its answer turns out to be short, and of the answers
// to a transaction the first.
var short = map[string]bool{
	hawserv1.State_Save_FullMethodName:               true,
	hawserv1.State_Restore_FullMethodName:            true,
	hawserv1.State_SaveAll_FullMethodName:            true,
	hawserv1.State_Show_FullMethodName:               true,
	hawserv1.State_Outcome_FullMethodName:            true,
	hawserv1.State_Fork_FullMethodName:               true,
	hawserv1.State_Rollback_FullMethodName:           true,
	hawserv1.Transactions_Transact_FullMethodName:    true,
	hawserv1.Transactions_Vote_FullMethodName:        true,
	hawserv1.Transactions_Decide_FullMethodName:      true,
	hawserv1.Transactions_Acknowledge_FullMethodName: true,
	hawserv1.Messages_Send_FullMethodName:            true,
	hawserv1.Effects_BeginEffect_FullMethodName:      true,
	hawserv1.Effects_FinishEffect_FullMethodName:     true,
}
