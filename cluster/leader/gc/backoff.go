// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gc

import (
	"time"

	"github.com/hawserdb/hawser"
)

const (
	// idleScanFactor is the interval between scans of an unchanged state, as a multiple of the time
	// that a scan takes. It matters only above about 10,000 agents.
	idleScanFactor = 2000
	// maxIdleInterval is the max interval between scans of an unchanged state. The limit is needed
	// because versions and agents also expire by age.
	maxIdleInterval = time.Hour
)

// scanCost describes the latest scan over all agents.
type scanCost struct {
	// revision is the revision at which the scan began, and took is the time that its reads took.
	revision hawser.Revision
	took     time.Duration
}

// interval returns the min time between the scan that c describes and the next scan. While nothing
// is written, long scans run less often, so that a million sleeping agents do not keep the leader
// busy.
func (c scanCost) interval(current hawser.Revision) time.Duration {
	if current != c.revision {
		return passInterval
	}
	return min(max(idleScanFactor*c.took, passInterval), maxIdleInterval)
}
