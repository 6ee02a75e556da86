// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cut

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/queue"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/txnlog"
	"github.com/hawserdb/hawser/internal/codec"
	"github.com/hawserdb/hawser/internal/warning"
	"github.com/hawserdb/hawser/txn"
)

// maxExaminedTxns limits the entries of the transaction log that one report reads.
const maxExaminedTxns = 50_000

// leftovers finds the work that a rollback cannot undo. Its warnings name no other agent, because the
// reader may lack access to that agent.
type leftovers struct {
	Cuts
	cut *cutRecord
	// members contains the names of the agents that are rolled back.
	members map[string]bool
	// revision is the revision of the rollback, or 0 in a dry run.
	revision uint64
}

// addWarnings adds the work that the rollback cannot undo to report r. It also works after the rollback,
// so that a retry gets the warnings too.
func (c Cuts) addWarnings(k *cutRecord, r *hawser.RollbackReport) (err error) {
	l := leftovers{Cuts: c, cut: k, members: map[string]bool{}}
	if !r.DryRun {
		l.revision = uint64(r.Revision)
	}
	for _, a := range r.Agents {
		if a.Problem == "" {
			l.members[a.Agent.Name] = true
		}
	}
	for i := range r.Agents {
		a := &r.Agents[i]
		if a.Problem != "" {
			continue
		}
		for _, find := range []func(*hawser.AgentRollback) error{l.messages, l.repeats, l.effects, l.runs, l.transactions, l.tags} {
			if err := find(a); err != nil {
				return err
			}
		}
	}
	r.Newer, err = l.newer()
	return err
}

func warnIf(applies bool, a *hawser.AgentRollback, text string) {
	if applies {
		a.Warnings = append(a.Warnings, text)
	}
}

func (l leftovers) messages(a *hawser.AgentRollback) error {
	kept, err := l.Inboxes.Kept(a.Agent, l.cut.revision)
	if err != nil {
		return err
	}
	isWhole, err := l.Inboxes.IsWhole(a.Agent, l.cut.revision)
	if err != nil {
		return err
	}
	mayHaveConsumed, err := l.Inboxes.MayHaveConsumed(a.Agent)
	if err != nil {
		return err
	}
	pending, err := l.Inboxes.Pending(a.Agent)
	if err != nil {
		return err
	}
	agent, err := l.Agent(a.Agent)
	if err != nil {
		return err
	}
	hasChanged := agent.Head > max(a.Number, a.Made) || a.Made > a.Number+1 // a save or a delete has used a number
	warnIf(!isWhole && hasChanged && mayHaveConsumed, a, warning.InboxNotKept)
	warnIf(l.State.Level < table.Level7 && pending.Count > 0, a, warning.InboxNotRewound)
	warnIf(kept != nil && kept.Received, a, warning.ConsumedFromOutside)
	warnIf(kept != nil && kept.Sent, a, warning.SentOutside)
	warnIf(hasChanged && len(l.members) < len(l.cut.agents), a, warning.ExchangedWithLeftOut)
	return nil
}

// repeats warns of messages that the agent may get twice.
func (l leftovers) repeats(a *hawser.AgentRollback) error {
	kept, err := l.Inboxes.Kept(a.Agent, l.cut.revision)
	if err != nil || l.State.Level < table.Level7 {
		return err
	}
	warnIf(kept != nil && kept.Dropped, a, warning.DroppedReturn)
	hasUnattributed, err := l.Inboxes.HasUnattributed(a.Agent, l.cut.revision)
	warnIf(hasUnattributed, a, warning.UnattributedStay)
	return err
}

// runs warns of durable runs and graphs, which record their steps in the state instead of the journal.
func (l leftovers) runs(a *hawser.AgentRollback) error {
	atCut, err := l.Record(a.Agent, a.Number)
	if err != nil || atCut == nil { // the agent may have been deleted before a retry
		return err
	}
	isRun := queue.IsUnder(a.Agent.Name, queue.Runs) && atCut.Labels["run"] != ""
	warnIf(isRun && a.Head != a.Number, a, warning.RunRepeats)
	_, wasRunning := atCut.RunLease()
	warnIf(wasRunning || atCut.Labels[hawser.LabelCrashed] != "", a, warning.GraphStops)
	return nil
}

// tags names the tags that the rollback removes.
func (l leftovers) tags(a *hawser.AgentRollback) error {
	if l.State.Level < table.Level11 {
		return nil
	}
	atCut, err := l.Record(a.Agent, a.Number)
	if err != nil || atCut == nil || atCut.State == hawser.VersionGone { // the agent may have been deleted before a retry
		return err
	}
	head, err := l.Record(a.Agent, a.Head)
	if err != nil || head == nil {
		return err
	}
	if removed := codec.Without(head.Tags.List, atCut.Tags.List); len(removed) > 0 {
		a.Warnings = append(a.Warnings, warning.RemovedTags(removed))
	}
	return nil
}

func (l leftovers) effects(a *hawser.AgentRollback) error {
	agent, err := l.Agent(a.Agent)
	if err != nil {
		return err
	}
	atCut := agent.AgentRecord
	atCut.Live = a.Number
	hasEffects, err := l.Journals.Unsaved(&atCut)
	warnIf(hasEffects, a, warning.LaterEffects)
	return err
}

func (l leftovers) transactions(a *hawser.AgentRollback) error {
	log, err := txnlog.Open(l.Tx, a.Agent.Namespace)
	if err != nil {
		return err
	}
	var external, shared, blocked []string
	left := maxExaminedTxns / len(l.members)
	q := txnlog.Query{After: txnlog.PositionAt(l.cut.created), Before: txnlog.PositionAt(math.MaxInt64), Agent: a.Agent.Name}
	err = log.Scan(q, func(t *table.TxnRecord) (bool, error) {
		if l.revision != 0 && t.DecidedRev > l.revision { // a retry follows the rollback
			return false, nil
		}
		if left--; t.State != hawser.TxnCommitted || t.DecidedRev < l.cut.revision {
			return left >= 0, nil
		}
		if slices.ContainsFunc(t.Participants, func(p txn.Participant) bool { return p.Agent == a.Agent && !p.Quiet }) {
			external = append(external, t.ID.ID)
		}
		if l.hasOutsider(t) {
			shared = append(shared, t.ID.ID)
		}
		if t.Repeat.Once && !t.Undo.Permitted && t.Versions[t.Participant(a.Agent)] > a.Number {
			blocked = append(blocked, t.ID.ID)
		}
		return left >= 0, nil
	})
	if err != nil {
		return err
	}
	warnIf(len(external) > 0, a, warning.ExternalWork+nameTxns(external))
	warnIf(len(shared) > 0, a, warning.OutsidersKeep+nameTxns(shared))
	if len(blocked) > 0 {
		a.Warnings = append(a.Warnings, warning.Blocked(a.Agent.Namespace, blocked, l.revision))
	}
	isUnknown, err := l.mayHaveUnlogged(a, log)
	warnIf(isUnknown || left < 0, a, warning.TxnsUnchecked)
	return err
}

// hasOutsider reports whether a participant that is not rolled back got a version in t, or had work
// outside Hawser.
func (l leftovers) hasOutsider(t *table.TxnRecord) bool {
	for i, p := range t.Participants {
		hasPart := t.Versions[i] != 0 || !p.Quiet
		if hasPart && !l.members[p.Agent.Name] {
			return true
		}
	}
	return false
}

// mayHaveUnlogged reports whether the log may lack commits of an agent that followed the cut.
func (l leftovers) mayHaveUnlogged(a *hawser.AgentRollback, log txnlog.Log) (bool, error) {
	kept, err := l.Inboxes.Kept(a.Agent, l.cut.revision)
	if err != nil || a.Head == a.Number {
		return false, err
	}
	if kept != nil { // the cluster already logged its decisions at the cut
		isExpired := log.Since > l.cut.created && l.State.Time-l.cut.created > log.Keep
		return isExpired || log.Evicted >= l.cut.created, nil
	}
	if a.Head < a.Number || a.Head-a.Number > uint64(maxExaminedTxns/len(l.members)) {
		return true, nil
	}
	versions, err := l.Records(a.Agent, a.Number+1, a.Head)
	return slices.ContainsFunc(versions, func(v *table.VersionRecord) bool { return v == nil || v.Txn != "" }), err
}

// nameTxns describes a list of transactions by its first id.
func nameTxns(ids []string) string {
	switch len(ids) {
	case 0:
		return ""
	case 1:
		return fmt.Sprintf("the transaction %q", ids[0])
	}
	return fmt.Sprintf("the transaction %q and %d more", ids[0], len(ids)-1)
}

// newer lists agents that the cut's prefix selects now, but did not select then.
func (l leftovers) newer() (ids []hawser.AgentID, err error) {
	if !l.cut.byPrefix {
		return nil, nil
	}
	names, err := l.liveBelow(l.cut.name.Namespace, l.cut.prefix, 2*maxCutAgents)
	for _, name := range names {
		_, isInCut := slices.BinarySearchFunc(l.cut.agents, name, func(a cutAgent, name string) int { return strings.Compare(a.name, name) })
		if !isInCut && len(ids) < maxCutAgents {
			ids = append(ids, hawser.AgentID{Namespace: l.cut.name.Namespace, Name: name})
		}
	}
	return ids, err
}
