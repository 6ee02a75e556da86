// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package transient recognises the errors of the store that a retry may resolve.
package transient

import (
	"errors"
	"slices"
	"strings"

	"github.com/hawserdb/hawser"
)

// Is reports whether a write that failed with err may succeed later, even after the client has
// given up its own retries. For example, disk space may be freed, a transaction may end, or a
// leader may be elected.
func Is(err error) bool {
	return errors.Is(err, hawser.ErrTxnLocked) || errors.Is(err, hawser.ErrStorageFull) || errors.Is(err, hawser.ErrDeadline) ||
		hawser.CodeOf(err).Retry() != hawser.RetryNever
}

// lost lists the errors of a process that was paused, cut off or replaced, or whose view of the
// cluster's state is outdated.
var lost = []error{
	hawser.ErrOwnershipLost, hawser.ErrLeaseExpired, hawser.ErrFenced, hawser.ErrConflict, hawser.ErrRequestExpired, hawser.ErrWrongGeneration, hawser.ErrMessageGone,
}

// Lost reports whether err means that the process has lost the claim that it held or waited for.
// The process must then claim and restore the agent again.
func Lost(err error) bool {
	return slices.ContainsFunc(lost, func(target error) bool { return errors.Is(err, target) })
}

// InStep is the prefix of the reason that an agent gives if it votes no only because its step takes
// too long. Released agents use the same text, so it must not change.
const InStep = "it is in the middle of a step"

// Absent reports whether err means that a message or a transaction addressed an agent that neither
// exists nor runs. Such an error is often temporary, because cooperating agents do not all start at
// once.
func Absent(err error) bool {
	e, ok := errors.AsType[*hawser.Error](err)
	return ok && e.Code == hawser.CodeNotFound && (e.Op == "emit" || e.Op == "send" || e.Op == "begin transaction")
}

// Unattended reports whether a transaction was aborted because a participant was down or busy, and
// not because a participant objected.
func Unattended(t hawser.TxnInfo) bool {
	isLate := !t.DecidedAt.Before(t.DeadlineAt)
	return t.State == hawser.TxnAborted && slices.ContainsFunc(t.Participants, func(p hawser.TxnParticipant) bool {
		return p.Vote == hawser.VoteNone && isLate || p.Vote == hawser.VoteNo && strings.HasPrefix(p.Reason, InStep)
	})
}

// Partner reports whether err means that another agent has not started, is down or is busy. For a
// [Marked] error, its Transient method determines the result.
func Partner(err error) bool {
	if marked, ok := errors.AsType[Marked](err); ok {
		return marked.Transient()
	}
	aborted, ok := errors.AsType[*hawser.TxnAbortedError](err)
	return ok && Unattended(aborted.Txn) || Absent(err)
}
