// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package restore

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/app/archiveview"
	"github.com/hawserdb/hawser/internal/app/rewind"
	"github.com/hawserdb/hawser/internal/app/thread"
	"github.com/hawserdb/hawser/internal/warning"
)

// report sets p.Report.
func (p *Plan) report(ctx context.Context) error {
	commits := p.archivedCommits(ctx)
	for _, s := range p.Steps {
		v := s.Version.Version
		v.Labels, v.Origin = s.labels(), hawser.VersionRef{}
		if s.tracksLostTags && s.keepsTags() {
			v.Tags = s.To.Version.Tags
		}
		facts := rewind.Archived{
			HasWorked: v.Epoch != 0 || p.work.HasJournal(s.From) || p.work.LastMessage(s.From) > 0,
			Pending:   p.work.Pending(s.From), Commits: commits[s.From], SourceHead: s.sourceHead,
			LacksLog: p.archive.Header().Prefix != "",
		}
		if s.From != s.To.ID {
			facts.CopyOf = s.From.Name
		}
		p.targets = append(p.targets, rewind.Target{Name: s.To.ID.Name, Live: s.To, Version: v, Own: s.own, IsUnchanged: s.IsUnchanged(), Archived: facts})
		if err := p.reportResults(ctx, s); err != nil {
			return err
		}
	}
	p.Report = append(p.checker().Check(ctx, p.targets), p.Report...)
	return nil
}

func (p *Plan) checker() rewind.Checker {
	return rewind.Checker{Client: p.conn, Timeout: p.req.Timeout}
}

// Recheck updates p.Report after [Plan.Apply], for the agents that have saved since the plan was made.
// It returns the new findings.
func (p *Plan) Recheck(ctx context.Context) (added rewind.Report) {
	made := map[string]hawser.Version{}
	for _, s := range p.Steps {
		if s.Made.Number != 0 {
			made[s.To.ID.Name] = s.Made
		}
	}
	p.Report, added = p.Report.Update(p.checker().Recheck(ctx, p.targets, made))
	return added
}

// archivedCommits returns the commits of at-most-once ids for each restored agent.
func (p *Plan) archivedCommits(ctx context.Context) map[hawser.AgentID][]rewind.Commit {
	commits := map[hawser.AgentID][]rewind.Commit{}
	for _, s := range p.Steps {
		commits[s.From] = nil
	}
	for txn, err := range archiveview.Of(p.archive).TxnLog(ctx, p.conn.Namespace(), archiveview.TxnFilter{}) {
		if err != nil && !errors.Is(err, hawser.ErrNotFound) { // the archive of a prefix has no log
			p.notef("warning: the archive's transaction log cannot be read, so its ids may commit again: %s", err)
		}
		isProtected := txn.State == hawser.TxnCommitted && txn.Once && !txn.Permitted
		for _, part := range txn.Participants {
			if earlier, isRestored := commits[part.Agent]; isRestored && isProtected {
				commits[part.Agent] = append(earlier, rewind.Commit{ID: txn.ID.ID, DecidedAt: txn.DecidedAt})
			}
		}
	}
	return commits
}

// reportResults reports the effects that are done in the archive, and have another outcome in the
// target's journal. The restored state continues with the latter.
func (p *Plan) reportResults(ctx context.Context, s *Step) error {
	if !p.work.HasJournal(s.From) {
		return nil
	}
	ctx, cancel := p.transferContext(ctx)
	defer cancel()
	agent := p.conn.Agent(s.To.ID.Name)
	current, err := effectsOf(ctx, agent)
	if err != nil {
		return err
	}
	var ids []string
	for archived, err := range p.work.Effects(ctx, s.source()) {
		if err != nil {
			return err
		}
		known, isKnown := current[archived.ID]
		delete(current, archived.ID) // the effect hides inherited ones with its id
		if !isKnown || archived.State != hawser.EffectDone {
			continue
		}
		isSame, err := hasOutcome(ctx, agent, known, archived.Effect.Effect)
		if err != nil {
			return err
		}
		if !isSame {
			ids = append(ids, archived.ID)
		}
	}
	if len(ids) > 0 {
		text := fmt.Sprintf("the agent keeps other outcomes than the archive has for these effects: %s; to continue with the archived results, restore under a new name with --as", thread.List(ids))
		p.Report = append(p.Report, rewind.Finding{Agent: s.To.ID.Name, Kind: warning.Effects, Text: text})
	}
	return nil
}

// hasOutcome reports whether a listed effect of an agent has the outcome of an archived one, or gets it from the restore.
func hasOutcome(ctx context.Context, agent *client.Agent, known, archived hawser.Effect) (bool, error) {
	if known.Input != archived.Input {
		return false, nil
	}
	if known.State != hawser.EffectDone {
		return known.Key == archived.Key && !archived.BegunAt.Before(known.BegunAt), nil
	}
	if known.Key == archived.Key && known.FinishedAt.Equal(archived.FinishedAt) {
		return true, nil
	}
	shown, err := agent.ShowEffect(ctx, known.ID)
	return bytes.Equal(shown.Result, archived.Result), err
}
