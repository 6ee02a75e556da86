// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package restore

import (
	"bytes"
	"context"
	"errors"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/app/thread"
)

// warnAboutResults reports the effects that are done in the archive, and have another outcome in the
// target's journal. The restored state continues with the latter.
func (p *Plan) warnAboutResults(ctx context.Context, s *Step) error {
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
		p.warnf(s, "the agent keeps other outcomes than the archive has for these effects: %s; to continue with the archived results, restore under a new name with --as", thread.List(ids))
	}
	return nil
}

// effectsOf returns an agent's effects by id, without their results.
func effectsOf(ctx context.Context, agent *client.Agent) (map[string]hawser.Effect, error) {
	effects := map[string]hawser.Effect{}
	for e, err := range agent.Effects(ctx, client.Limit(0)) {
		if errors.Is(err, hawser.ErrNotFound) {
			break
		}
		if err != nil {
			return nil, err
		}
		effects[e.ID] = e
	}
	return effects, nil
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
