// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package hawser

// Reason distinguishes errors that have the same [Code]. Most errors have none. Reasons are sent
// over the network, so never rename one. Treat an unknown reason like none.
type Reason string

const (
	// ReasonNoLeader means that the node knows no leader.
	ReasonNoLeader Reason = "no_leader"
	// ReasonStarting means that the node has not finished starting.
	ReasonStarting Reason = "starting"
	// ReasonNotInCluster means that the node is waiting to bootstrap or join a cluster.
	ReasonNotInCluster Reason = "not_in_cluster"
	// ReasonSecretDiffers means that the node cannot bootstrap or join a cluster, because a peer
	// has another cluster secret.
	ReasonSecretDiffers Reason = "secret_differs"
	// ReasonAwaitsArchive means that a new cluster is waiting for a restore.
	ReasonAwaitsArchive Reason = "awaits_archive"
	// ReasonFeatureLevel means that the call needs a higher feature level, or that the level cannot
	// rise yet.
	ReasonFeatureLevel Reason = "feature_level"
	// ReasonConnectionLimit means that the node has reached its limit of client connections.
	ReasonConnectionLimit Reason = "connection_limit"
	// ReasonInboxFull means that the inbox of a message's recipient is full.
	ReasonInboxFull Reason = "inbox_full"
	// ReasonSequenceGap means that a message skips a sequence number of its session, as happens
	// after a restore. Start a new session.
	ReasonSequenceGap Reason = "sequence_gap"
	// ReasonSessionEvicted means that a message is retried in a session that was evicted at the limit
	// on senders. The message was delivered earlier, so do not send it again.
	ReasonSessionEvicted Reason = "session_evicted"
	// ReasonUnknownTxn means that a transaction never began, or is no longer recorded.
	ReasonUnknownTxn Reason = "unknown_txn"
	// ReasonTxnIDInUse means that an aborted attempt still occupies a transaction's id.
	ReasonTxnIDInUse Reason = "txn_id_in_use"
	// ReasonPurged means that a restore found no agent or version, and that the agent was purged.
	ReasonPurged Reason = "purged"
	// ReasonErasureIncomplete means that an erasure has purged the named agent, and that other agents
	// of its conversation remain.
	ReasonErasureIncomplete Reason = "erasure_incomplete"
)

// ReasonOf returns the first reason in err's tree, or "" if there is none. The error of a retried call
// may have the reason of the last attempt, so only [CodeOf] shows whether it was executed.
func ReasonOf(err error) Reason {
	if e, ok := err.(*Error); ok && e.Reason != "" { //nolint:errorlint // errors.As would stop at an Error without a reason
		return e.Reason
	}
	switch e := err.(type) { //nolint:errorlint // this is the traversal
	case interface{ Unwrap() error }:
		return ReasonOf(e.Unwrap())
	case interface{ Unwrap() []error }:
		for _, cause := range e.Unwrap() {
			if reason := ReasonOf(cause); reason != "" {
				return reason
			}
		}
	}
	return ""
}

// WithReason returns a copy of e that has the reason.
func (e *Error) WithReason(reason Reason) *Error {
	with := *e
	with.Reason = reason
	return &with
}
