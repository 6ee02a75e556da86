// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package restore

import (
	"context"
	"fmt"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/step"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/app/archiveview"
	"github.com/hawserdb/hawser/internal/app/hint"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// planCommits selects the step commits that the restore of s gives to its agent, in a cluster at the given
// feature level. Like a fork, a copy under another name gets none.
func (p *Plan) planCommits(ctx context.Context, s *Step, level uint32) error {
	if s.From != s.To.ID {
		return nil
	}
	commits, err := p.work.StepCommits(ctx, s.source())
	if err != nil || len(commits) == 0 {
		return err
	}
	archived, err := archiveview.Of(p.archive).Agent(ctx, s.From)
	if err != nil {
		return err
	}
	if s.IsUnchanged() {
		isRestored := s.To.Version.Labels[wire.LabelArchive] == archiveLabel(p.archive.SHA256(), s.source())
		if isRestored || archived.CreatedAt.Equal(s.To.CreatedAt) {
			return nil
		}
	}
	var obstacle, remedy string
	switch {
	case level < table.Level11:
		obstacle, remedy = "the cluster cannot restore them until all nodes are upgraded", "finish the upgrade"
	case step.ArchivedSize(commits) > step.MaxRestoredBytes:
		obstacle, remedy = "a partial restore cannot carry that many", "restore another backup, restore everything into a new cluster"
	default:
		s.commits = commits
		return nil
	}
	danger := fmt.Sprintf("the agent's unsaved step may commit its %d transactions again, because %s", len(commits), obstacle)
	if !p.req.Force {
		return hint.Addf(hawser.Errorf(hawser.CodeRefused, "restore", s.To.ID.String(), "%s", danger), "%s, or add --force to restore the agent without them", remedy)
	}
	p.notef("warning: %s: %s", s.To.ID.Name, danger)
	return nil
}
