// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package twophase

import (
	"cmp"

	"github.com/hawserdb/hawser/fsm/table"
)

// An ID can be used again after an abort. From [table.Level7] on, a vote, a decision or an
// acknowledgement can therefore name its attempt, so that a delayed command cannot affect a later
// attempt. An attempt is identified by the number in its [Arrival], or else by the revision at which it began.

// attemptOf returns the attempt for clients to name, or 0 if the cluster may not support that.
func attemptOf(t *table.TxnRecord) uint64 {
	if t.Repeat.IsZero() {
		return 0
	}
	return cmp.Or(t.Attempt, t.BegunRev)
}

// isAttempt reports whether a command with the given attempt refers to t. The value 0 matches any attempt.
func isAttempt(t *table.TxnRecord, attempt uint64) bool {
	return attempt == 0 || attempt == cmp.Or(t.Attempt, t.BegunRev)
}

// flagAndAttempt codes a boolean field and an attempt. Without an attempt, the bytes are those of the
// boolean alone.
func flagAndAttempt(f *table.Fields, flag *bool, attempt *uint64) {
	hasAttempt := *attempt != 0
	table.Flags(f, flag, &hasAttempt)
	optionalAttempt(f, hasAttempt, attempt)
}

func optionalAttempt(f *table.Fields, isSet bool, attempt *uint64) {
	if isSet {
		f.Uint(attempt)
		f.Check(*attempt != 0)
	}
}

// level7If returns the level of a command with a field of [table.Level7].
func level7If(isSet bool) uint32 {
	if isSet {
		return table.Level7
	}
	return 0
}
