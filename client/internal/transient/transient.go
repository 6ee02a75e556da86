// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package transient recognises the errors of the store that a retry may resolve.
package transient

import (
	"errors"

	"github.com/hawserdb/hawser"
)

// Is reports whether a write that failed with err may succeed later, even after the client has
// given up its own retries. Disks get free space, transactions end, and leaders are elected.
func Is(err error) bool {
	return errors.Is(err, hawser.ErrTxnLocked) || errors.Is(err, hawser.ErrStorageFull) || errors.Is(err, hawser.ErrDeadline) ||
		hawser.CodeOf(err).Retry() != hawser.RetryNever
}
