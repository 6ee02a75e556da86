// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package transient

import (
	"errors"
	"slices"
	"strings"

	"github.com/hawserdb/hawser"
)

// InStep begins the reason of an agent that votes no only because its step takes too long.
// Released agents say the same, so it must not change.
const InStep = "it is in the middle of a step"

// Absent reports whether err says that a message or a transaction was for an agent that does
// not exist and that nobody runs. The agents of a crew do not all start at once.
func Absent(err error) bool {
	e, ok := errors.AsType[*hawser.Error](err)
	return ok && e.Code == hawser.CodeNotFound && (e.Op == "emit" || e.Op == "send" || e.Op == "begin transaction")
}

// Unattended reports whether a transaction was aborted because a participant was away or busy,
// and not because somebody was against it.
func Unattended(t hawser.TxnInfo) bool {
	isLate := !t.DecidedAt.Before(t.DeadlineAt)
	return t.State == hawser.TxnAborted && slices.ContainsFunc(t.Participants, func(p hawser.TxnParticipant) bool {
		return p.Vote == hawser.VoteNone && isLate || p.Vote == hawser.VoteNo && strings.HasPrefix(p.Reason, InStep)
	})
}

// Partner reports whether err says that another agent has not started, is away or is busy. An
// error that is [Marked] decides for itself.
func Partner(err error) bool {
	if marked, ok := errors.AsType[Marked](err); ok {
		return marked.Transient()
	}
	aborted, ok := errors.AsType[*hawser.TxnAbortedError](err)
	return ok && Unattended(aborted.Txn) || Absent(err)
}
