// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backupclient

import (
	"context"
	"errors"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/snapshot"
)

// checkSupported returns an error if a node runs a release that cannot store all data of the archive.
func checkSupported(ctx context.Context, a *snapshot.Archive, status client.Status) error {
	if a.Header().Steps {
		return checkMembers(status, table.Level11, "has format 7, which needs")
	}
	if a.Header().Fences {
		return checkMembers(status, table.Level8, "has format 6, which needs")
	}
	if a.Header().TxnLog {
		return checkMembers(status, table.Level7, "has format 5, which needs")
	}
	// A leader without tags would accept the archive but store the tags as a label, and queries would
	// miss the agents even after an upgrade.
	refusal := checkMembers(status, table.Level5, "contains tags, which need")
	if refusal == nil {
		return nil
	}
	for encoded, err := range a.Encoded() {
		if err := errors.Join(err, ctx.Err()); err != nil {
			return err
		}
		item, err := snapshot.ParseItem(encoded)
		if err != nil {
			return err
		}
		if v, ok := item.(*snapshot.Version); ok && len(v.Tags) > 0 {
			return refusal
		}
	}
	return nil
}

// checkMembers returns an error with the given reason if a node is known not to support a feature level.
func checkMembers(status client.Status, level uint32, reason string) error {
	for _, m := range append([]client.Member{status.Self}, status.Members...) {
		if m.FeatureLevel != 0 && m.FeatureLevel < level { // 0 is unknown
			return hawser.Errorf(hawser.CodeUnimplemented, "restore", "",
				"the archive %s feature level %d, and node %s supports only level %d; upgrade all nodes",
				reason, level, m.ID, m.FeatureLevel).WithReason(hawser.ReasonFeatureLevel)
		}
	}
	return nil
}

// infersFences reports whether a cluster will import at feature level 8 or higher. A new cluster is
// briefly at its first level, and then rises to the level of its members.
func infersFences(status client.Status) bool {
	if status.FeatureLevel >= table.Level2 {
		return status.FeatureLevel >= table.Level8
	}
	return checkMembers(status, table.Level8, "") == nil
}
