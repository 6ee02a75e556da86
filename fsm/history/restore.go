// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/effect"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/txnlog"
)

// A partial restore first completes the agent's journal with [RestoreJournal], and then saves the
// state with [Save].Restored. The state therefore never exists without its journal.

// maxLastMessage keeps message numbers exact in JSON. It is part of [table.Level7].
const maxLastMessage = 1 << 48

// RestoredFrom relates a version of an archive to the agent that receives it.
type RestoredFrom struct {
	// Version is the number that the version had in this agent's history, or 0 if it comes from
	// another agent.
	Version uint64
	// Journal is the journal that earlier commands of the restore have filled, or 0.
	Journal uint64
}

// Fields implements [table.Record].
func (r *RestoredFrom) Fields(f *table.Fields) { f.Uint(&r.Version, &r.Journal) }

// check rejects a restore whose journal the agent has lost. r may be nil.
func (r *RestoredFrom) check(a *table.Agent) error {
	if r == nil || r.Journal == 0 || r.Journal == a.Journal {
		return nil
	}
	return hawser.Errorf(hawser.CodeRefused, "restore", a.ID.String(), "the agent was deleted during the restore; repeat the restore")
}

// record notifies the running step, the journal and the transaction log that the agent's newest version
// does not descend from its versions after r.Version. commits is as in [Save].
func (r *RestoredFrom) record(c Histories, a *table.Agent, commits [][]byte) error {
	if err := r.restoreStep(c, a, commits); err != nil {
		return err
	}
	if a.Live == 1 {
		return nil
	}
	to := min(r.Version, a.Live-1)
	// The first version of a name follows numbers that it has only inherited, so it undoes no effect.
	// The transaction log may still remember an agent whose tombstone is gone.
	isFirst := c.State.Level >= table.Level8 && a.Floor == a.Live-1 && a.MissingUpTo == a.Floor
	if !isFirst {
		if err := c.Journals.Rewind(a, a.Live, max(to, effect.SinceStart)); err != nil {
			return err
		}
	}
	return txnlog.RecordRollback(c.Tx, a.ID, a.Live, to)
}

// restoreStep gives the agent the step commits that belong to the restored version.
func (r *RestoredFrom) restoreStep(c Histories, a *table.Agent, commits [][]byte) error {
	if c.State.Level < table.Level11 {
		return nil
	}
	g, err := c.trash(a.ID)
	if err != nil {
		return err
	}
	var deleted []table.AgentRecord
	if g != nil {
		deleted = g.agents
	}
	return c.Steps.Restore(a, r.Version, deleted, commits)
}

// RestoreJournal adds the effects that an agent's journal lacks, from an archive and from the
// agent's deleted predecessors. The agent need not exist. The command is idempotent, and
// Result.Number is the agent's journal.
type RestoreJournal struct {
	Agent hawser.AgentID
	From  RestoredFrom
	// LastMessage is the highest message number that an archived effect can be named after.
	LastMessage uint64
	Effects     []effect.Archived
	Generation  uint64
}

// Fields implements [table.Record].
func (r *RestoreJournal) Fields(f *table.Fields) {
	f.Agent(&r.Agent)
	r.From.Fields(f)
	f.Uint(&r.LastMessage, &r.Generation)
	for i := range table.Items(f, 32, &r.Effects) {
		r.Effects[i].Fields(f)
	}
}

// Traits implements fsm.Treated.
func (r *RestoreJournal) Traits() table.Traits {
	return table.Traits{Bytes: effect.ArchivedSize(r.Effects), Grows: true}
}

// Check rejects a malformed command.
func (r *RestoreJournal) Check() error {
	if !table.ValidAgent(r.Agent) || r.LastMessage > maxLastMessage {
		return table.Invalid("restore journal", "invalid agent name or message number")
	}
	return effect.CheckArchived(r.Effects)
}

// Apply implements fsm.Command.
func (r *RestoreJournal) Apply(tx *table.Tx) (table.Result, error) {
	c := Of(tx)
	if refusal := r.Check(); refusal != nil {
		return c.Refuse(refusal)
	}
	for i := range r.Effects {
		if r.Effects[i].Piece.Level() > c.State.Level {
			return c.Refuse(table.Invalid("restore journal", "invalid piece of a result"))
		}
	}
	if g := r.Generation; g != 0 && g != c.State.Generation {
		return c.Refuse(table.WrongGeneration("restore journal", r.Agent, g, c.State.Generation))
	}
	a, err := c.Agent(r.Agent)
	if err != nil {
		return table.Result{}, err
	}
	if refusal := r.From.check(a); refusal != nil {
		return c.Refuse(refusal)
	}
	if refusal, err := r.checkMessages(c, a); err != nil || refusal != nil {
		return c.RefuseOr(refusal, err)
	}
	deleted, err := r.deletedSince(c)
	if err != nil {
		return table.Result{}, err
	}
	if refusal, err := c.Journals.Restore(a, deleted, r.Effects); err != nil || refusal != nil {
		return c.RefuseOr(refusal, err)
	}
	isRaised, err := c.Inboxes.SkipNumbers(a.ID, r.LastMessage)
	if err != nil {
		return table.Result{}, err
	}
	if a.Live == 0 && (isRaised || a.Journal != 0) { // if the restore is abandoned, its data expires with this tombstone
		a.Deleted, a.Changed = c.State.Time, true
	}
	res := c.Result()
	res.Number = a.Journal
	return res, nil
}

// checkMessages refuses to add another agent's effects while a pending message has a number that
// the other agent has used. The message would get the result of a different message.
func (r *RestoreJournal) checkMessages(c Histories, a *table.Agent) (refusal, err error) {
	if r.From.Version != 0 {
		return nil, nil
	}
	page, err := c.Inboxes.List(a.ID, 0, 1, 0)
	if err != nil || len(page.Messages) == 0 || page.Messages[0].Number > r.LastMessage {
		return nil, err
	}
	if isKnown, err := c.Journals.HasAll(a, r.Effects); err != nil || isKnown {
		return nil, err
	}
	return hawser.Errorf(hawser.CodeRefused, "restore", a.ID.String(),
		"the pending message %d has a number that the archived effects may refer to; let the agent handle it, drop it, or restore under another name", page.Messages[0].Number), nil
}

// deletedSince returns the journals of the deleted agents that may have continued from the restored
// version. They contain the effects that followed the archive. The oldest takes precedence, because
// a later agent may have started afresh and used the same ids for other calls.
func (r *RestoreJournal) deletedSince(c Histories) (sources []effect.Source, err error) {
	if r.From.Version == 0 || r.From.Journal != 0 { // only the first command of a restore copies them
		return nil, nil
	}
	g, err := c.trash(r.Agent)
	if err != nil || g == nil {
		return nil, err
	}
	for _, was := range g.agents {
		if was.Live >= r.From.Version {
			sources = append(sources, effect.Source{Journal: was.Journal, Version: r.From.Version})
		}
	}
	return sources, nil
}
