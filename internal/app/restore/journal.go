// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package restore

import (
	"context"
	"encoding/hex"
	"errors"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/fsm/effect"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/app/archiveview"
	"github.com/hawserdb/hawser/internal/app/hint"
)

// planWork locates the archived journals and inboxes, and reports the work that the restore affects.
func (p *Plan) planWork(ctx context.Context, status client.Status) (err error) {
	var ids []hawser.AgentID
	for _, s := range p.Steps {
		ids = append(ids, s.From)
	}
	view := archiveview.Of(p.archive)
	p.work, err = view.WorkOf(ctx, ids)
	if errors.Is(err, hawser.ErrCorrupt) && p.req.Force {
		p.notef("warning: restoring without journals, so effects may run again: %s", err)
		p.work = view.NoWork(ids) // the saves still count as rollbacks
	} else if err != nil {
		return hint.Addf(err, "the archive's effects cannot be read; --force restores the states without them")
	}
	for _, s := range p.Steps {
		if err := p.relate(ctx, s, status.ClusterID); err != nil {
			return err
		}
	}
	if status.FeatureLevel > 1 && status.FeatureLevel < table.Level7 { // a new cluster starts at level 1
		if err := p.omitJournals(); err != nil {
			return err
		}
	}
	return p.report(ctx)
}

// relate determines whether a version belongs to its target's history. A full restore gives a cluster
// a new id, but preserves the creation times of its agents.
func (p *Plan) relate(ctx context.Context, s *Step, clusterID string) error {
	if s.From != s.To.ID {
		return nil
	}
	archived, err := archiveview.Of(p.archive).Agent(ctx, s.From)
	header := p.archive.Header()
	if clusterID == hex.EncodeToString(header.ClusterID[:]) || archived.CreatedAt.Equal(s.To.CreatedAt) {
		s.own = s.Version.Number
	}
	return err
}

// restoreJournals also covers the agents that have the archived state already, because a program may
// have created them again without their journals.
func (p *Plan) restoreJournals(ctx context.Context) (err error) {
	for _, s := range p.Steps {
		if p.lacksJournals || (s.IsUnchanged() && !p.work.HasJournal(s.From)) {
			continue
		}
		s.withJournal, err = p.restoreJournal(ctx, s)
		if errors.Is(err, hawser.ErrUnimplemented) {
			return p.omitJournals()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (p *Plan) restoreJournal(ctx context.Context, s *Step) (client.SaveOption, error) {
	ctx, cancel := p.transferContext(ctx)
	defer cancel()
	effects := func(yield func(client.ArchivedEffect, error) bool) {
		for e, err := range p.work.Effects(ctx, s.source()) {
			var archived client.ArchivedEffect
			if err == nil {
				archived = client.ArchivedEffect{Effect: e.Effect.Effect, Included: effect.Includes(e.In, e.At, e.Since)}
			}
			if !yield(archived, err) {
				return
			}
		}
	}
	return p.conn.Agent(s.To.ID.Name).RestoreJournal(ctx, client.ArchivedJournal{Version: s.own, LastMessage: p.work.LastMessage(s.From), Effects: effects})
}

// omitJournals adapts the plan to a cluster that cannot restore journals. It rejects an agent that needs its journal.
func (p *Plan) omitJournals() error {
	const danger = "the cluster cannot restore the agent's effects until all nodes are upgraded, so they may run again"
	p.lacksJournals = true
	for _, s := range p.Steps {
		hasKeptJournal := s.own != 0 && s.To.Version != nil && !s.To.CreatedAt.After(s.Version.CreatedAt)
		if hasKeptJournal || !p.work.HasJournal(s.From) {
			continue
		}
		if !p.req.Force {
			return hint.Addf(hawser.Errorf(hawser.CodeRefused, "restore", s.To.ID.String(), danger),
				"finish the upgrade, undelete the agent, or add --force to restore only the state")
		}
		p.notef("warning: %s: %s", s.To.ID.Name, danger)
	}
	return nil
}
