// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package transient

import (
	"errors"
	"slices"

	"github.com/hawserdb/hawser"
)

// lost lists the errors of a process that was paused, cut off or replaced, or whose view of the
// cluster's state is outdated.
var lost = []error{
	hawser.ErrOwnershipLost, hawser.ErrLeaseExpired, hawser.ErrFenced, hawser.ErrConflict, hawser.ErrRequestExpired, hawser.ErrWrongGeneration, hawser.ErrMessageGone,
}

// Lost reports whether a process has lost what it held or waited for, so that it must claim and
// restore again.
func Lost(err error) bool {
	return slices.ContainsFunc(lost, func(target error) bool { return errors.Is(err, target) })
}
