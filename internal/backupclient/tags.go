// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backupclient

import (
	"context"
	"errors"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/snapshot"
)

// checkTagsSupported returns an error if the archive contains tags and a node runs a release without
// tags. As the leader, that node would accept the archive but store the tags as a label, and queries
// would miss the agents even after an upgrade.
func checkTagsSupported(ctx context.Context, a *snapshot.Archive, status client.Status) error {
	members := append([]client.Member{status.Self}, status.Members...)
	old := slices.IndexFunc(members, func(m client.Member) bool { return m.FeatureLevel != 0 && m.FeatureLevel < table.Level5 }) // 0 is unknown
	if old < 0 {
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
			return hawser.Errorf(hawser.CodeUnimplemented, "restore", "",
				"the archive contains tags, which need feature level 5, and node %s supports only level %d; upgrade all nodes",
				members[old].ID, members[old].FeatureLevel).WithReason(hawser.ReasonFeatureLevel)
		}
	}
	return nil
}
