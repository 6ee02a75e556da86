// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package propose

import (
	"context"
	"errors"

	"github.com/hawserdb/hawser"
)

const op = "propose"

func notLeader() error {
	return hawser.Errorf(hawser.CodeNotLeader, op, "", "this node is not the leader")
}

func closing() error {
	return hawser.Errorf(hawser.CodeUnavailable, op, "", "this node is stopping; try another node")
}

func unknown(why string) error { return hawser.Errorf(hawser.CodeOutcomeUnknown, op, "", "%s", why) }

func tooLarge(size int) error {
	return hawser.Errorf(hawser.CodeTooLarge, op, "", "the command has %d bytes, at most %d are allowed", size, maxCommandBytes)
}

// withdrawnError returns the error for a command that was withdrawn before it was proposed.
func withdrawnError(cause error) error {
	code := hawser.CodeDeadline
	if errors.Is(cause, context.Canceled) {
		code = hawser.CodeCanceled
	}
	return &hawser.Error{Code: code, Op: op, Msg: "not executed", Err: cause}
}

// rejectedError returns the error for a batch that raft did not accept.
func rejectedError(err error, leads bool) error {
	switch {
	case errors.Is(err, hawser.ErrOutcomeUnknown):
		return err
	case errors.Is(err, hawser.ErrNotLeader), !leads:
		return &hawser.Error{Code: hawser.CodeNotLeader, Op: op, Msg: "not executed", Err: err}
	}
	return &hawser.Error{Code: hawser.CodeUnavailable, Op: op, Msg: "not executed", Err: err}
}
