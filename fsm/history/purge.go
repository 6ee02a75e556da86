// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"crypto/sha256"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/stream"
	"github.com/hawserdb/hawser/fsm/table"
)

// A purged agent must also be removed from older archives. The machine remembers purged agents by
// the hashes of their names. Purges were added in [table.Level2].

// maxPurges is the number of purges that are remembered permanently. Above it, a purge is forgotten
// along with its agent's tombstone; see [PruneTombstones]. It is frozen at [table.Level2].
const maxPurges = 1 << 16

// purgeRecord holds the revision of the latest purge of a name.
type purgeRecord struct{ revision uint64 }

// Fields implements [table.Record].
func (p *purgeRecord) Fields(f *table.Fields) {
	f.Format()
	f.Uint(&p.revision)
}

// purgeCounts counts all purges ever made, and the names that are still remembered.
type purgeCounts struct{ ever, names uint64 }

// Fields implements [table.Record].
func (p *purgeCounts) Fields(f *table.Fields) {
	f.Format()
	f.Uint(&p.ever, &p.names)
	f.Check(p.names <= p.ever)
}

// purgesKey returns the key of the purgeCounts record.
func purgesKey() []byte { return []byte{table.PrefixPurge} }

func purgeKey(id hawser.AgentID) []byte {
	name := sha256.Sum256([]byte(id.Namespace + "\x00" + id.Name))
	return append(purgesKey(), name[:]...)
}

// recordPurge remembers a purge.
func (c Histories) recordPurge(id hawser.AgentID) error {
	counts, was, err := c.purge(id)
	if err != nil {
		return err
	}
	counts.ever++
	if was == nil {
		counts.names++
	}
	c.Put(purgeKey(id), table.Encode(nil, &purgeRecord{c.State.Revision}))
	c.Put(purgesKey(), table.Encode(nil, counts))
	return nil
}

// forgetPurge deletes the record that an agent was purged, but only if more than maxPurges such
// records exist. It is called when the agent's tombstone is removed.
func (c Histories) forgetPurge(id hawser.AgentID) error {
	counts, was, err := c.purge(id)
	if err != nil || was == nil || counts.names <= maxPurges {
		return err
	}
	counts.names--
	c.Drop(purgeKey(id))
	c.Put(purgesKey(), table.Encode(nil, counts))
	return nil
}

// purge returns the cluster's purge counters, and the stored record of the agent's latest purge.
// The record is nil if there is none.
func (c Histories) purge(id hawser.AgentID) (*purgeCounts, []byte, error) {
	value, err := c.Get(purgesKey())
	if err != nil {
		return nil, nil, err
	}
	counts, err := parsePurges(value)
	if err != nil || counts.names == 0 {
		return counts, nil, err
	}
	was, err := c.Get(purgeKey(id))
	return counts, was, err
}

// purgeDeleted purges an agent that was already deleted. It accepts any name, because the agent may
// exist only in archives. Any archive that contains the agent has an earlier revision, so the purge
// needs no new revision.
func (c Histories) purgeDeleted(a *table.Agent) (table.Result, error) {
	if err := c.emptyTrash(a.ID); err != nil {
		return table.Result{}, err
	}
	if err := stream.Erase(c.Tx, a); err != nil { // an agent without a version may still have a stream, because its owner can append before the first save
		return table.Result{}, err
	}
	if c.State.Level >= table.Level7 && !a.Busy { // an interrupted restore leaves a journal without a version
		if err := c.Journals.Leave(a); err != nil {
			return table.Result{}, err
		}
	}
	if err := c.purgeInbox(a.ID); err != nil {
		return table.Result{}, err
	}
	a.ClearLastError()
	a.Deleted, a.Changed = c.State.Time, true // restart the tombstone's retention period, because the purge is remembered at least as long as the tombstone
	res := c.Result()
	res.Number = a.Head
	return res, c.recordPurge(a.ID)
}

// purgeInbox discards the messages that an agent without a version has received while it was claimed, from
// [table.Level11] on.
func (c Histories) purgeInbox(id hawser.AgentID) error {
	if c.State.Level < table.Level11 {
		return nil
	}
	hasMessages, _, err := c.Inboxes.Left(id)
	if err != nil || !hasMessages {
		return err
	}
	c.Revise()
	return c.Inboxes.Empty(id)
}

// parsePurges decodes the cluster's purge counters. A nil value yields zero counters.
func parsePurges(value []byte) (*purgeCounts, error) {
	if value == nil {
		return &purgeCounts{}, nil
	}
	counts, err := table.Parse[purgeCounts](value)
	if err != nil {
		err = table.Damaged("number of purges", err)
	}
	return counts, err
}

// Purges returns the number of purges ever made.
func (v *View) Purges() (uint64, error) {
	value, _, err := v.Snap.Get(purgesKey())
	if err != nil {
		return 0, err
	}
	counts, err := parsePurges(value)
	if err != nil {
		return 0, err
	}
	return counts.ever, nil
}

// Purged reports whether an agent was purged after revision at.
func (v *View) Purged(id hawser.AgentID, at hawser.Revision) (bool, error) {
	value, ok, err := v.Snap.Get(purgeKey(id))
	if err != nil || !ok {
		return false, err
	}
	rec, err := table.Parse[purgeRecord](value)
	if err != nil {
		return false, table.Damaged("purge", err)
	}
	return rec.revision > uint64(at), nil
}

// IsVersionPurged reports whether a name was purged, and a version of it is permanently deleted.
// Number 0 means the last version of a name that has no live agent.
func (v *View) IsVersionPurged(id hawser.AgentID, number uint64) (bool, error) {
	if isPurged, err := v.Purged(id, 0); err != nil || !isPurged {
		return false, err
	}
	a, err := v.agentOrFloor(id)
	if err != nil {
		return false, err
	}
	g, err := Of(v.Tx()).trash(id)
	switch {
	case err != nil:
		return false, err
	case g != nil:
		return number != 0 && number <= g.agents[0].Floor, nil
	}
	return a.Live == 0 || number != 0 && number <= a.Floor, nil
}

// IsStored reports whether a name has a live agent, or a deleted agent that [Undelete] can restore.
func (v *View) IsStored(id hawser.AgentID) (bool, error) {
	a, err := v.agentOrFloor(id)
	if err != nil || a.Live != 0 {
		return a.Live != 0, err
	}
	g, err := Of(v.Tx()).trash(id)
	return g != nil, err
}
