// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package hawser

import "time"

// TxnLogSettings limits the transaction log of a namespace.
type TxnLogSettings struct {
	// Keep is the time for which the log keeps a decision: seven days by default, and at least a
	// minute.
	Keep time.Duration
	// MaxBytes is the size above which the log drops its oldest unprotected entries: 1 GiB by default.
	// The log does not count toward the namespace's quota.
	MaxBytes uint64
}

// TxnLogStatus describes the transaction log of a namespace.
type TxnLogStatus struct {
	Namespace string
	TxnLogSettings
	// Entries is the number of decisions, and Bytes is the size of the log with its indexes.
	Entries, Bytes uint64
	// ProtectedBytes is the part of Bytes that is never dropped early: the commits that must not be
	// repeated, and the rollbacks of participants.
	ProtectedBytes uint64
	// Since is the cluster time from which the log has every decision. It is zero if the log has
	// never had an entry.
	Since time.Time
	// Shortened is set while the log lacks entries that are younger than Keep, because of MaxBytes.
	Shortened bool
	// Full is set if ProtectedBytes has reached MaxBytes. New transactions that commit at most once
	// are then refused.
	Full bool
}
