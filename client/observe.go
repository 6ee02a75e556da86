// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import "time"

// Call describes a finished call to the cluster, for [Config.OnCall].
type Call struct {
	// Op names the operation, such as "save", and Key its object, such as "default/researcher-7".
	Op, Key string
	// Attempts is the number of attempts. More than one means that the call was retried.
	Attempts int
	// Took is the time from the first attempt to the end.
	Took time.Duration
	// FromCopy is set if only a delta against the cached state was sent or fetched. See
	// [Config.MaxCachedBytes].
	FromCopy bool
	// Err is the error that the call returned, nil for success.
	Err error
}
