// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package hawser

import "time"

// DeletedAgent sums up the deleted agents of one name that an undelete can bring back.
type DeletedAgent struct {
	ID AgentID
	// Versions counts their versions. StoredSize is the bytes stored for these versions.
	Versions   uint64
	StoredSize int64
	// DeletedAt is the time of the newest delete.
	DeletedAt time.Time
	// Recreated is set if a new agent has the name.
	Recreated bool
}
