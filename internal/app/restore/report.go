// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/fsm/twophase"
	"github.com/hawserdb/hawser/internal/app/archiveview"
	"github.com/hawserdb/hawser/internal/app/thread"
)

// report warns about the work that the restore does not bring back.
func (p *Plan) report(ctx context.Context) error {
	return cmp.Or(p.each(ctx, p.warnAboutMessages), p.warnAboutCommits(ctx), p.each(ctx, p.warnAboutResults))
}

func (p *Plan) warnf(s *Step, format string, args ...any) {
	p.notef("warning: %s: %s", s.To.ID.Name, fmt.Sprintf(format, args...))
}

// each calls f for every agent, with the command's timeout.
func (p *Plan) each(ctx context.Context, f func(context.Context, *Step) error) error {
	for _, s := range p.Steps {
		ctx, cancel := context.WithTimeout(ctx, p.req.Timeout)
		err := f(ctx, s)
		cancel()
		if err != nil {
			return err
		}
	}
	return nil
}

// warnAboutMessages reports the archive's pending messages that the target does not have.
func (p *Plan) warnAboutMessages(ctx context.Context, s *Step) error {
	missing := map[archiveview.PendingMessage]bool{}
	for _, m := range p.work.Pending(s.From) {
		missing[m] = true
	}
	if len(missing) == 0 {
		return nil
	}
	for m, err := range p.conn.Agent(s.To.ID.Name).Messages(ctx, client.Limit(0)) {
		if err != nil && !errors.Is(err, hawser.ErrNotFound) {
			return err
		}
		delete(missing, archiveview.PendingMessage{Number: m.Number, Sent: m.SentAt.UnixNano()})
	}
	if len(missing) > 0 {
		p.warnf(s, `the restore omits %d pending messages of the archive; see "hawser snapshot message list", and send again what the agent needs`, len(missing))
	}
	return nil
}

// warnAboutCommits reports, for each agent, the oldest commit that the restore undoes for this agent
// and not for all other participants, and the ids that then cannot commit again.
func (p *Plan) warnAboutCommits(ctx context.Context) error {
	returnsTo := map[hawser.AgentID]uint64{}
	for _, s := range p.Steps {
		returnsTo[s.To.ID] = s.own
	}
	err := p.each(ctx, func(ctx context.Context, s *Step) error {
		if s.IsUnchanged() {
			return nil
		}
		filter := client.TxnFilter{Agent: s.To.ID.Name}
		if s.own != 0 {
			filter.Since = s.Version.CreatedAt
		}
		var blocked []string
		hasWarned := false
		for txn, err := range p.conn.TxnLog(ctx, filter, client.Limit(0)) {
			if err != nil {
				return err
			}
			undone, kept := sidesOf(txn, returnsTo)
			if !slices.Contains(undone, s.To.ID.Name) {
				continue
			}
			if txn.Once && !txn.Permitted {
				blocked = append(blocked, txn.ID.ID)
			}
			if len(kept) > 0 && !hasWarned {
				p.warnf(s, "the restore undoes the committed transaction %s and later ones for this agent, but not for %s; restore all participants to the same time", txn.ID.ID, thread.List(kept))
				hasWarned = true
			}
		}
		if len(blocked) > 0 {
			p.warnf(s, "%s", twophase.BlockedWarning(s.To.ID.Namespace, blocked, 0))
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
