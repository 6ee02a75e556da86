// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package hawser

import "time"

// DeletedAgent summarizes the deleted agents with one name that can still be undeleted.
type DeletedAgent struct {
	ID AgentID
	// Versions counts their versions. StoredSize is the number of bytes stored for these versions.
	Versions   uint64
	StoredSize int64
	// DeletedAt is the time of the most recent delete.
	DeletedAt time.Time
	// Recreated is set if a new agent has the name.
	Recreated bool
}
