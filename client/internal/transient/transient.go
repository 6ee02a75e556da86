// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package transient recognises the errors of the store that a retry may resolve.
package transient

import (
	"errors"

	"github.com/hawserdb/hawser"
)

// Is reports whether a write may succeed later that has failed with err, however long the
// client has repeated it: disks get room again, transactions end, leaders come back.
func Is(err error) bool {
	return errors.Is(err, hawser.ErrTxnLocked) || errors.Is(err, hawser.ErrStorageFull) || errors.Is(err, hawser.ErrDeadline) ||
		hawser.CodeOf(err).Retry() != hawser.RetryNever
}
