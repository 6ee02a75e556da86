// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"bytes"
	"context"
	"errors"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/thread"
)

// warnAboutResults reports the effects that are done in the archive, and have another outcome in the
// target's journal. The restored state continues with the latter.
func (r workRestore) warnAboutResults(one *restoredAgent) error {
	if !r.work.HasJournal(one.from) {
		return nil
	}
	ctx, cancel := cmdutil.TransferContext(r.c)
	defer cancel()
	agent := r.conn.Agent(one.to.id.Name)
	current, err := r.currentEffects(ctx, agent)
	if err != nil {
		return err
	}
	var ids []string
	for archived, err := range r.work.Effects(ctx, hawser.VersionRef{Agent: one.from, Number: one.version.Number}) {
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
		r.warnf(one, "the agent keeps other outcomes than the archive has for these effects: %s; to continue with the archived results, restore under a new name with --%s", thread.List(ids), flagAs)
	}
	return nil
}

// currentEffects returns an agent's effects by id. A dry run omits those that are not done, because
// the restore may complete them.
func (r workRestore) currentEffects(ctx context.Context, agent *client.Agent) (map[string]hawser.Effect, error) {
	effects := map[string]hawser.Effect{}
	for e, err := range agent.Effects(ctx, client.Limit(0)) {
		switch {
		case errors.Is(err, hawser.ErrNotFound):
		case err != nil:
			return nil, err
		case e.State == hawser.EffectDone || !r.c.Bool(cmdutil.FlagDryRun):
			effects[e.ID] = e
		}
	}
	return effects, nil
}

// hasOutcome reports whether a listed effect of an agent has the outcome of an archived one.
func hasOutcome(ctx context.Context, agent *client.Agent, known, archived hawser.Effect) (bool, error) {
	if known.State != archived.State || known.Input != archived.Input {
		return false, nil
	}
	if known.Key == archived.Key && known.FinishedAt.Equal(archived.FinishedAt) {
		return true, nil
	}
	shown, err := agent.ShowEffect(ctx, known.ID)
	return bytes.Equal(shown.Result, archived.Result), err
}
