// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/fsm/effect"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/twophase"
	"github.com/hawserdb/hawser/internal/app/archiveview"
	"github.com/hawserdb/hawser/internal/app/thread"
	"github.com/hawserdb/hawser/snapshot"
)

// restoredAgent is an agent of a partial restore, with the version that it receives.
type restoredAgent struct {
	to      target
	from    hawser.AgentID
	version *snapshot.Version
	// own is the version's number if it belongs to the target's history, and otherwise 0.
	own uint64
}

// workRestore handles the parts of agents other than their states.
type workRestore struct {
	env     *cmdutil.Env
	c       *cli.Context
	conn    *client.Client
	archive *snapshot.Archive
	work    *archiveview.Work
	agents  []*restoredAgent
}

// restoreWork restores the journals of all agents, and warns about the work that it cannot restore.
// It returns the options for the saves that must follow, by the targets' names.
func restoreWork(env *cmdutil.Env, c *cli.Context, a *snapshot.Archive, conn *client.Client, agents []*restoredAgent) (map[string]client.SaveOption, error) {
	ids := make([]hawser.AgentID, len(agents))
	for i, one := range agents {
		ids[i] = one.from
	}
	work, err := archiveview.Of(a).WorkOf(c.Context, ids)
	if errors.Is(err, hawser.ErrCorrupt) && c.Bool(cmdutil.FlagForce) {
		cmdutil.Notef(env.Stderr, "hawser: warning: restoring without journals, so effects may run again: %s\n", cmdutil.Escape(err.Error()))
		work = archiveview.Of(a).NoWork(ids) // the saves still count as rollbacks
	} else if err != nil {
		return nil, cmdutil.WithHint(err, "the archive's effects cannot be read; --%s restores the states without them", cmdutil.FlagForce)
	}
	r := workRestore{env: env, c: c, conn: conn, archive: a, work: work, agents: agents}
	ctx, cancel := context.WithTimeout(c.Context, c.Duration(cmdutil.FlagTimeout))
	defer cancel()
	status, err := conn.Cluster().Status(ctx)
	if err != nil {
		return nil, err
	}
	if err := r.relate(status.ClusterID); err != nil {
		return nil, err
	}
	if err := r.each(r.warnAboutMessages); err != nil {
		return nil, err
	}
	if err := r.warnAboutCommits(); err != nil {
		return nil, err
	}
	var options map[string]client.SaveOption
	switch {
	case !c.Bool(cmdutil.FlagDryRun):
		options, err = r.restoreJournals()
	case status.FeatureLevel > 1 && status.FeatureLevel < table.Level7: // a new cluster starts at level 1
		err = r.each(r.checkWithoutJournal)
	}
	for i := 0; err == nil && i < len(agents); i++ {
		err = r.warnAboutResults(agents[i])
	}
	return options, err
}

// each calls f for every agent, with the command's timeout.
func (r workRestore) each(f func(context.Context, *restoredAgent) error) error {
	for _, one := range r.agents {
		ctx, cancel := context.WithTimeout(r.c.Context, r.c.Duration(cmdutil.FlagTimeout))
		err := f(ctx, one)
		cancel()
		if err != nil {
			return err
		}
	}
	return nil
}

func (r workRestore) warnf(one *restoredAgent, format string, args ...any) {
	cmdutil.Notef(r.env.Stderr, "hawser: warning: %s: %s\n", cmdutil.Escape(one.to.id.Name), cmdutil.Escape(fmt.Sprintf(format, args...)))
}

// relate finds the versions that belong to their targets' histories. A full restore gives a cluster
// a new id, but preserves the creation times of its agents.
func (r workRestore) relate(clusterID string) error {
	header := r.archive.Header()
	isSameCluster := clusterID == hex.EncodeToString(header.ClusterID[:])
	view := archiveview.Of(r.archive)
	return r.each(func(ctx context.Context, one *restoredAgent) error {
		if one.from != one.to.id {
			return nil
		}
		archived, err := view.Agent(ctx, one.from)
		if isSameCluster || archived.CreatedAt.Equal(one.to.created) {
			one.own = one.version.Number
		}
		return err
	})
}

// warnAboutMessages reports the archive's pending messages that the target does not have.
func (r workRestore) warnAboutMessages(ctx context.Context, one *restoredAgent) error {
	missing := map[archiveview.PendingMessage]bool{}
	for _, m := range r.work.Pending(one.from) {
		missing[m] = true
	}
	if len(missing) == 0 {
		return nil
	}
	for m, err := range r.conn.Agent(one.to.id.Name).Messages(ctx, client.Limit(0)) {
		if err != nil && !errors.Is(err, hawser.ErrNotFound) {
			return err
		}
		delete(missing, archiveview.PendingMessage{Number: m.Number, Sent: m.SentAt.UnixNano()})
	}
	if len(missing) > 0 {
		r.warnf(one, `the restore omits %s of the archive; see "hawser snapshot message list", and send again what the agent needs`, cmdutil.Plural(len(missing), "pending message"))
	}
	return nil
}

// warnAboutCommits reports, for each agent, the oldest commit that the restore undoes for this agent
// and not for all other participants, and the ids that then cannot commit again.
func (r workRestore) warnAboutCommits() error {
	returnsTo := map[hawser.AgentID]uint64{}
	for _, one := range r.agents {
		returnsTo[one.to.id] = one.own
	}
	err := r.each(func(ctx context.Context, one *restoredAgent) error {
		if one.to.has(one.version) {
			return nil
		}
		filter := client.TxnFilter{Agent: one.to.id.Name}
		if one.own != 0 {
			filter.Since = one.version.CreatedAt
		}
		var blocked []string
		hasWarned := false
		for txn, err := range r.conn.TxnLog(ctx, filter, client.Limit(0)) {
			if err != nil {
				return err
			}
			undone, kept := sidesOf(txn, returnsTo)
			if !slices.Contains(undone, one.to.id.Name) {
				continue
			}
			if txn.Once && !txn.Permitted {
				blocked = append(blocked, txn.ID.ID)
			}
			if len(kept) > 0 && !hasWarned {
				r.warnf(one, "the restore undoes the committed transaction %s and later ones for this agent, but not for %s; restore all participants to the same time", txn.ID.ID, thread.List(kept))
				hasWarned = true
			}
		}
		if len(blocked) > 0 {
			r.warnf(one, "%s", twophase.BlockedWarning(one.to.id.Namespace, blocked, 0))
		}
		return nil
	})
	if errors.Is(err, hawser.ErrUnimplemented) { // the cluster keeps no log
		return nil
	}
	return err
}

// sidesOf returns the participants whose part of a commit a restore undoes, and those that keep it.
func sidesOf(txn hawser.TxnInfo, returnsTo map[hawser.AgentID]uint64) (undone, kept []string) {
	for _, p := range txn.Participants {
		switch number, isRestored := returnsTo[p.Agent]; {
		case p.Version == 0 || p.Undone:
		case isRestored && number < p.Version:
			undone = append(undone, p.Agent.Name)
		default:
			kept = append(kept, p.Agent.Name)
		}
	}
	return undone, kept
}

// restoreJournals also covers the agents that have the archived state already, because a program may
// have created them again without their journals.
func (r workRestore) restoreJournals() (map[string]client.SaveOption, error) {
	options := map[string]client.SaveOption{}
	for _, one := range r.agents {
		if one.to.has(one.version) && !r.work.HasJournal(one.from) {
			continue
		}
		option, err := r.restoreJournal(one)
		if errors.Is(err, hawser.ErrUnimplemented) {
			return options, r.each(r.checkWithoutJournal)
		}
		if err != nil {
			return nil, err
		}
		options[one.to.id.Name] = option
	}
	return options, nil
}

func (r workRestore) restoreJournal(one *restoredAgent) (client.SaveOption, error) {
	ctx, cancel := cmdutil.TransferContext(r.c)
	defer cancel()
	effects := func(yield func(client.ArchivedEffect, error) bool) {
		for e, err := range r.work.Effects(ctx, hawser.VersionRef{Agent: one.from, Number: one.version.Number}) {
			var archived client.ArchivedEffect
			if err == nil {
				archived = client.ArchivedEffect{Effect: e.Effect.Effect, Included: effect.Includes(e.In, e.At, e.Since)}
			}
			if !yield(archived, err) {
				return
			}
		}
	}
	return r.conn.Agent(one.to.id.Name).RestoreJournal(ctx, client.ArchivedJournal{Version: one.own, LastMessage: r.work.LastMessage(one.from), Effects: effects})
}

// checkWithoutJournal rejects an agent that needs its journal in a cluster that cannot restore it.
func (r workRestore) checkWithoutJournal(_ context.Context, one *restoredAgent) error {
	hasKeptJournal := one.own != 0 && one.to.head != 0 && !one.to.created.After(one.version.CreatedAt)
	if hasKeptJournal || !r.work.HasJournal(one.from) {
		return nil
	}
	const danger = "the cluster cannot restore the agent's effects until all nodes are upgraded, so they may run again"
	if r.c.Bool(cmdutil.FlagForce) {
		r.warnf(one, danger)
		return nil
	}
	return cmdutil.WithHint(hawser.Errorf(hawser.CodeRefused, "restore", one.to.id.String(), danger),
		"finish the upgrade, undelete the agent, or add --%s to restore only the state", cmdutil.FlagForce)
}
