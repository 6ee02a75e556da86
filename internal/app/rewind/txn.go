// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package rewind

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/app/thread"
	"github.com/hawserdb/hawser/internal/warning"
)

// eachCommit calls f with the selected commits of the log. A log that cannot be listed counts as empty.
func (c Checker) eachCommit(ctx context.Context, filter client.TxnFilter, f func(hawser.TxnInfo)) error {
	for txn, err := range c.Client.TxnLog(ctx, filter, client.Limit(0)) {
		if isUnreadable(err) {
			break
		}
		if err != nil {
			return err
		}
		isAfterRollback := c.rollback != 0 && txn.Revision > c.rollback
		if txn.State == hawser.TxnCommitted && !isAfterRollback {
			f(txn)
		}
	}
	return nil
}

// checkCommits reports the undone commits that other participants keep, and the ids that cannot commit again.
func (a *agentCheck) checkCommits(ctx context.Context) error {
	if a.Own != 0 && a.Own == a.lastSaved() {
		return nil
	}
	filter := client.TxnFilter{Agent: a.Name}
	if a.Own != 0 {
		filter.Since = a.Version.CreatedAt
	}
	var partly, wholly, blocked []string
	keepers := map[string]bool{}
	unlogged := maps.Clone(a.undone.txns)
	err := a.eachCommit(ctx, filter, func(txn hawser.TxnInfo) {
		delete(unlogged, txn.ID.ID)
		isUndone, kept := a.sidesOf(txn)
		if !isUndone {
			return
		}
		if txn.Once && !txn.Permitted {
			blocked = append(blocked, txn.ID.ID)
		}
		if len(kept) > 0 {
			partly = append(partly, txn.ID.ID)
		} else {
			wholly = append(wholly, txn.ID.ID)
		}
		for _, name := range kept {
			keepers[name] = true
		}
	})
	if len(partly) > 0 {
		text := fmt.Sprintf("the commit of transaction %s is undone for this agent, but not for %s; return all participants to the same time",
			thread.List(partly), thread.List(slices.Sorted(maps.Keys(keepers))))
		a.add(warning.TxnUndone, text).Txns = limited(partly)
	}
	if len(wholly) > 0 && a.cut == nil {
		err = cmp.Or(err, a.checkHiddenParticipants(ctx, wholly))
	}
	if len(blocked) > 0 {
		a.add(warning.TxnBlocked, warning.Blocked(a.Client.Namespace(), blocked, uint64(a.rollback))).Txns = limited(blocked)
	}
	if ids := slices.Sorted(maps.Keys(unlogged)); len(ids) > 0 && a.cut == nil {
		text := "the log does not show these undone transactions, so other participants may keep their part, and the ids may commit again: " + thread.List(ids)
		a.add(warning.Unknown, text).Txns = limited(ids)
	}
	return err
}

// checkHiddenParticipants reports the commits that are undone for all listed participants, if the
// caller's role can hide further participants.
func (a *agentCheck) checkHiddenParticipants(ctx context.Context, ids []string) error {
	readAll, err := a.Client.Access().Explain(ctx, "", "verify", "") // verify needs every agent of the namespace
	if err != nil || readAll.Allowed || !readAll.Enforced {
		return err
	}
	text := "these undone transactions may have participants that your role cannot read, which would keep their part: " + thread.List(ids)
	a.add(warning.Unknown, text).Txns = limited(ids)
	return nil
}

// sidesOf reports whether the target version lacks a commit, and returns the participants that keep it.
func (a *agentCheck) sidesOf(txn hawser.TxnInfo) (isUndone bool, kept []string) {
	for _, p := range txn.Participants {
		number, isTarget := a.returnsTo[p.Agent.Name]
		made, isMade := a.made[p.Agent.Name]
		followsCommand := isMade && p.Version > made.Number
		switch {
		case isTarget && number < p.Version && !followsCommand:
			isUndone = isUndone || p.Agent.Name == a.Name
		case p.Version != 0 && !p.Undone:
			kept = append(kept, p.Agent.Name)
		}
	}
	return isUndone, kept
}

// checkProtection reports the archived at-most-once ids that the cluster's log lacks.
func (a *agentCheck) checkProtection(ctx context.Context) error {
	commits := a.Archived.Commits
	if len(commits) == 0 {
		return nil
	}
	filter := client.TxnFilter{Agent: cmp.Or(a.Archived.CopyOf, a.Name), Since: commits[0].DecidedAt, Until: commits[len(commits)-1].DecidedAt}
	isLogged := map[string]bool{}
	if err := a.eachCommit(ctx, filter, func(txn hawser.TxnInfo) { isLogged[txn.ID.ID] = true }); err != nil {
		return err
	}
	var ids []string
	for _, commit := range slices.Backward(commits) { // the newest ids are the likeliest to be repeated
		if !isLogged[commit.ID] {
			ids = append(ids, commit.ID)
		}
	}
	if len(ids) > 0 {
		text := "these archived transactions can commit again, because this cluster's log lacks their ids: " + thread.List(ids) + "; only a full restore includes the log"
		a.add(warning.TxnUnprotected, text).Txns = limited(ids)
	}
	return nil
}
