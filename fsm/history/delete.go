// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/audit"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/metric"
	"github.com/hawserdb/hawser/fsm/stream"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/tag"
)

// Delete removes an agent with all its versions. Request.Seen is its condition: it must be the
// number of the newest live version. A claim survives if the delete carries its fence, and
// otherwise ends.
type Delete struct {
	Agent   hawser.AgentID
	Request Request
	// Fence is the fencing token of the caller's claim, or 0 if the caller has no claim.
	Fence uint64
	// Keep moves the agent to the trash, from which [Undelete] can restore it until [EmptyTrash] removes
	// it.
	Keep bool
	// Purge also removes the agent from archives, even if it was already deleted; see
	// [View.Purged]. Purge and Keep are mutually exclusive.
	Purge bool
}

// FieldLevel returns the feature level of the newest field that is set.
func (d *Delete) FieldLevel() uint32 {
	if d.Keep || d.Purge {
		return table.Level2
	}
	return 0
}

// Fields implements [table.Record].
func (d *Delete) Fields(f *table.Fields) {
	f.Agent(&d.Agent)
	d.Request.Fields(f)
	f.Uint(&d.Fence)
	if f.More(d.Keep || d.Purge) {
		f.Bool(&d.Keep)
		if f.More(d.Purge) {
			f.Bool(&d.Purge)
		}
		f.Check(d.Keep != d.Purge)
	}
}

// Note implements [audit.Noted].
func (d *Delete) Note() *audit.Note {
	n := &audit.Note{Action: "delete agent", Subject: d.Agent, Versions: []audit.Range{{First: 1, Last: max(d.Request.Seen, 1)}}}
	if !d.Keep {
		n.Detail = "for good"
	}
	return n
}

// Reclaim frees the storage of up to Limit versions of a deleted agent.
type Reclaim struct {
	Agent hawser.AgentID
	Limit uint32
}

// Fields implements [table.Record].
func (r *Reclaim) Fields(f *table.Fields) {
	f.Agent(&r.Agent)
	f.Uint32(&r.Limit)
}

// Apply deletes an agent in constant time. It raises the agent's floor, the number at or below
// which versions count as deleted, and does the same for the inbox. [Reclaim] frees the data later.
// The delete uses up a version number but creates no version.
func (d *Delete) Apply(tx *table.Tx) (table.Result, error) {
	c := Of(tx)
	if !table.ValidAgent(d.Agent) {
		return c.Refuse(table.Invalid("delete", "invalid agent name"))
	}
	if g := d.Request.Generation; g != 0 && g != c.State.Generation {
		return c.Refuse(table.WrongGeneration("delete", d.Agent, g, c.State.Generation))
	}
	a, err := c.Agent(d.Agent)
	if err != nil {
		return table.Result{}, err
	}
	if a.Live == 0 && (d.Request.Attempt == 0 || !isExpired(&a.AgentRecord, d.Request)) {
		// The agent does not exist. Report that, unless this is a retry of a delete that succeeded.
		if rec, err := c.findAttempt(a, d.Request); err != nil || rec == nil {
			if err != nil {
				return table.Result{}, err
			}
			return d.applyToMissing(c, a)
		}
	}
	if res, done, err := c.deduplicate(a, hawser.RequestDelete, d.Request, &d.Request.Seen, nil); done {
		return res, err
	}
	if d.Fence != 0 { // a delete without a fence ends the claim
		_, refusal, err := c.Authorise("delete", a, claim.Authority{Fence: d.Fence})
		if err != nil {
			return table.Result{}, err
		}
		if refusal != nil {
			return c.Refuse(refusal)
		}
	}
	refusal, err := c.checkLock(a)
	if err != nil {
		return table.Result{}, err
	}
	if refusal != nil {
		return c.Refuse(refusal)
	}
	if d.Request.Seen != a.Live {
		return c.Conflict(a, &d.Request.Seen)
	}
	res, err := c.deleteAgent(a, d, "")
	if err == nil && d.Purge {
		err = c.recordPurge(d.Agent)
	}
	return res, err
}

// applyToMissing deletes an agent that has no version. From [table.Level7] on, a delete that expects no
// version ends the agent's claim and its stream, so that the owner cannot save a first version afterwards.
func (d *Delete) applyToMissing(c Histories, a *table.Agent) (table.Result, error) {
	owner, err := c.Owner(a)
	if err != nil {
		return table.Result{}, err
	}
	endsClaim := owner != nil && d.Fence == 0 && d.Request.Seen == 0 && c.State.Level >= table.Level7
	if endsClaim {
		c.Revise()
		c.MarkDeleted(a)
		a.ClearLastError()
		c.Review(table.Review{ID: a.ID})
		if err := c.Revoke(a, claim.ReasonDeleted); err != nil {
			return table.Result{}, err
		}
	}
	switch {
	case d.Purge && d.Fence == 0:
		return c.purgeDeleted(a)
	case !endsClaim:
		return c.Refuse(table.NotFound("delete", d.Agent, "there is no such agent"))
	}
	res := c.Result()
	res.Number = a.Head
	return res, stream.Erase(c.Tx, a)
}

// deleteAgent deletes an agent. reason is empty if a user requested the delete.
func (c Histories) deleteAgent(a *table.Agent, d *Delete, reason string) (table.Result, error) {
	if d.Fence == 0 {
		if err := c.Revoke(a, claim.ReasonDeleted); err != nil {
			return table.Result{}, err
		}
	}
	if err := stream.Erase(c.Tx, a); err != nil {
		return table.Result{}, err
	}
	a.ClearLastError() // before the trash copies the record
	c.State.Agents--
	c.Revise()
	c.MarkDeleted(a)
	rec := &table.VersionRecord{
		Number: a.Head + 1, Kind: hawser.RequestDelete, State: hawser.VersionGone,
		Nonce: d.Request.Nonce, Expect: &d.Request.Seen,
		Parent: a.Live, Created: c.State.Time, Revision: hawser.Revision(c.State.Revision),
	}
	sparesTrash := reason == reasonExpired && c.State.Level >= table.Level7
	if d.Keep {
		if err := c.moveToTrash(a); err != nil {
			return table.Result{}, err
		}
		if err := c.assignNumber(a, rec); err != nil { // give the delete its version number before marking the versions as deleted, so that assignNumber drops none of their records
			return table.Result{}, err
		}
	} else if !sparesTrash { // a permanent delete also removes earlier deleted agents with this name
		if err := c.emptyTrash(a.ID); err != nil {
			return table.Result{}, err
		}
	}
	if err := tag.Set(c.Tx, a, table.Tags{}); err != nil {
		return table.Result{}, err
	}
	if sparesTrash {
		if err := c.dropAboveTrash(a); err != nil {
			return table.Result{}, err
		}
	}
	a.SparedUpTo, a.SparedUntil = 0, 0
	a.Live, a.Versions, a.Stored, a.Pins, a.Floor = 0, 0, 0, 0, rec.Number
	a.Oldest, a.Stubs, a.Deleted = rec.Number+1, 0, c.State.Time
	if err := c.Journals.Leave(a); err != nil {
		return table.Result{}, err
	}
	if err := c.Steps.Forget(a); err != nil {
		return table.Result{}, err
	}
	if err := metric.Forget(c.Tx, a.ID); err != nil {
		return table.Result{}, err
	}
	c.MarkGarbage(a.ID, true)
	if err := c.Inboxes.Empty(a.ID); err != nil {
		return table.Result{}, err
	}
	if !d.Keep {
		if err := c.assignNumber(a, rec); err != nil {
			return table.Result{}, err
		}
	}
	c.Emit(hawser.Event{Kind: hawser.EventAgentDeleted, Name: a.ID, Reason: reason})
	res := c.Result()
	res.Number = rec.Number
	return res, nil
}

const (
	defaultReclaim = 256
	maxReclaim     = 4096
)

// Apply frees the contents of up to Limit deleted versions, oldest first. It also drops their
// records if they are outside the deduplication window. It then frees up to Limit messages of the
// inbox. None of this is visible to users, so the revision does not change.
func (r *Reclaim) Apply(tx *table.Tx) (table.Result, error) {
	c := Of(tx)
	if !table.ValidAgent(r.Agent) {
		return c.Refuse(table.Invalid("reclaim", "invalid agent name"))
	}
	a, err := c.Agent(r.Agent)
	if err != nil {
		return table.Result{}, err
	}
	limit := uint64(min(r.Limit, maxReclaim))
	if limit == 0 {
		limit = defaultReclaim
	}
	floor, err := c.Reclaimable(a)
	if err != nil {
		return table.Result{}, err
	}
	if n := min(limit, floor-a.Cleared); n > 0 {
		recs, err := c.Records(a.ID, a.Cleared+1, a.Cleared+n)
		if err != nil {
			return table.Result{}, err
		}
		for _, rec := range recs {
			if rec == nil {
				continue
			}
			if err := c.dropVersion(a, rec); err != nil {
				return table.Result{}, err
			}
		}
		a.Cleared += n
		a.Changed = true
	}
	emptied, err := c.Inboxes.Reclaim(a.ID, limit)
	if err != nil {
		return table.Result{}, err
	}
	if emptied && a.Cleared == floor {
		c.MarkGarbage(a.ID, false)
	}
	return c.Result(), nil
}
