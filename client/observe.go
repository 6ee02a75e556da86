// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import "time"

// Call is one call of a program to the cluster, as [Config.OnCall] is told of it.
type Call struct {
	// Op names the operation, such as "save", and Key its object, such as "default/researcher-7".
	Op, Key string
	// Attempts is how often it was sent; more than one tells of repetitions.
	Attempts int
	// Took is the time from the first attempt to the end.
	Took time.Duration
	// FromCopy says that only the difference to the client's copy of the agent's state was
	// sent, or fetched. See [Config.MaxCachedBytes].
	FromCopy bool
	// Err is the error that the call returned, nil for success.
	Err error
}
