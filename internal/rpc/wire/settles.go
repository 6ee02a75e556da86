// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package wire

import (
	"errors"

	"github.com/hawserdb/hawser"
)

// Settles reports whether err, returned for a retry of a request of this kind, proves that no
// earlier attempt was executed or ever can be. Forwarding nodes and retrying clients rely on it.
//
// It applies only to requests that the state machine deduplicates by ID. The state machine looks up
// an earlier outcome before any check that produces these errors, and version numbers, epochs, IDs
// and consumed messages are never reused. Other errors either arise before the state machine or are
// not final: a source that a fork or rollback did not find may be created later. For calls without
// an ID, an error proves nothing; for example, a node may be not found because the previous attempt
// removed it.
func Settles(kind hawser.RequestKind, err error) bool {
	switch hawser.CodeOf(err) { //nolint:exhaustive // other codes settle nothing
	case hawser.CodeConflict:
		// The state machine finds an already recorded vote before it checks the vote's condition.
		conflict, ok := errors.AsType[*hawser.ConflictError](err)
		return ok && (kind == hawser.RequestTxn || conflict.Permanent())
	case hawser.CodeNotFound:
		return kind == hawser.RequestDelete
	case hawser.CodeVersionGone:
		return kind == hawser.RequestRollback || kind == hawser.RequestFork
	case hawser.CodeMessageGone:
		return kind == hawser.RequestSave
	case hawser.CodeFenced, hawser.CodeRequestMismatch:
		return true
	default:
		return false
	}
}
