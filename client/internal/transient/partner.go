// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package transient

import (
	"errors"
	"slices"
	"strings"

	"github.com/hawserdb/hawser"
)

// InStep is the prefix of the reason that an agent gives if it votes no only because its step takes
// too long. Released agents use the same text, so it must not change.
const InStep = "it is in the middle of a step"

// Absent reports whether err means that a message or a transaction addressed an agent that neither
// exists nor runs. Cooperating agents do not all start at once.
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

// Partner reports whether err means that another agent has not started, is down or is busy. A
// [Marked] error decides for itself.
func Partner(err error) bool {
	if marked, ok := errors.AsType[Marked](err); ok {
		return marked.Transient()
	}
	aborted, ok := errors.AsType[*hawser.TxnAbortedError](err)
	return ok && Unattended(aborted.Txn) || Absent(err)
}
