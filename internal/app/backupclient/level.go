// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backupclient

import (
	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/snapshot"
)

// checkSupported returns an error if a node is known to run a release that cannot store all data of the archive.
func checkSupported(a *snapshot.Archive, status client.Status) error {
	if !a.Header().Steps {
		return nil
	}
	for _, m := range append([]client.Member{status.Self}, status.Members...) {
		if m.FeatureLevel != 0 && m.FeatureLevel < table.Level11 { // 0 is unknown
			return hawser.Errorf(hawser.CodeUnimplemented, "restore", "",
				"the archive has format 7, which needs feature level %d, and node %s supports only level %d; upgrade all nodes",
				table.Level11, m.ID, m.FeatureLevel).WithReason(hawser.ReasonFeatureLevel)
		}
	}
	return nil
}
