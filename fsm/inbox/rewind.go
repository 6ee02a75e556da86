// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package inbox

import (
	"bytes"
	"slices"

	"github.com/hawserdb/hawser"
)

// Rewind is the change that a rollback to a cut makes to one inbox. Afterwards, the inbox has the
// messages that were pending at the cut, and the pending messages that outsiders have sent since.
type Rewind struct {
	id hawser.AgentID
	// box is the inbox after the change.
	box       inboxRecord
	returned  []numbered
	withdrawn []uint64
	// questions has the cut's copies of the members' non-blocking questions that are still pending. They
	// replace those questions, which may have been marked since.
	questions []numbered
}

// Returned counts the consumed messages that return to the inbox.
func (r *Rewind) Returned() uint64 { return uint64(len(r.returned)) }

// Withdrawn counts the messages that leave the inbox.
func (r *Rewind) Withdrawn() uint64 { return uint64(len(r.withdrawn)) }

// Overflows reports whether the inbox would exceed its limits.
func (r *Rewind) Overflows() bool { return r.box.count > maxInbox || r.box.bytes > maxInboxBytes }

// include counts a message that the inbox has after the change.
func (r *Rewind) include(m numbered) {
	r.box.count++
	r.box.bytes += m.size()
	r.box.first = min(r.box.first, m.number)
}

// IsWhole reports whether a cut can return every message that was pending in an agent's inbox. It
// counts the copies, because the purge of a backup can remove them.
func (c Inboxes) IsWhole(id hawser.AgentID, cut uint64) (bool, error) {
	box, err := c.inbox(id)
	if err != nil {
		return false, err
	}
	k, err := c.Kept(id, cut)
	if err != nil || k == nil || k.Omitted {
		return false, err
	}
	found, isInRange := uint64(0), true
	err = c.scanKept(id, cut, func(m numbered) bool {
		found++
		isInRange = m.number > box.floor && m.number <= box.last
		return isInRange && found <= maxInbox
	})
	return isInRange && found == k.Count && found <= maxInbox, err
}

// MayHaveConsumed reports whether any message may ever have left an agent's inbox.
func (c Inboxes) MayHaveConsumed(id hawser.AgentID) (bool, error) {
	value, err := c.Get(inboxKey(id))
	if err != nil || value == nil {
		return false, err
	}
	box, err := c.inbox(id)
	return box.last > box.count, err
}

// HasUnattributed reports whether an inbox has a message from after a cut that names no sending agent.
func (c Inboxes) HasUnattributed(id hawser.AgentID, cut uint64) (isFound bool, err error) {
	err = c.scanPending(id, 0, func(m numbered) bool {
		isFound = m.revision > cut && m.senderName() == ""
		return !isFound
	})
	return isFound, err
}

// PlanRewind plans the return of an inbox to the cut with the given revision, and changes nothing.
// members contains the names of the agents that are rolled back. If the cut is not whole
// ([Inboxes.IsWhole]), the plan only withdraws their later messages.
func (c Inboxes) PlanRewind(id hawser.AgentID, cut uint64, members map[string]bool) (*Rewind, error) {
	isWhole, err := c.IsWhole(id, cut)
	if err != nil {
		return nil, err
	}
	r := &Rewind{id: id}
	if r.box, err = c.inbox(id); err != nil {
		return nil, err
	}
	r.box.first, r.box.count, r.box.bytes = r.box.last+1, 0, 0
	var copies []numbered
	isMissing, isQuestion := map[uint64]bool{}, map[uint64]bool{}
	if isWhole {
		if err := c.scanKept(id, cut, func(m numbered) bool {
			r.include(m)
			copies = append(copies, numbered{number: m.number, value: bytes.Clone(m.value)})
			isMissing[m.number] = true
			return true
		}); err != nil {
			return nil, err
		}
	}
	err = c.scanPending(id, 0, func(m numbered) bool {
		switch {
		case isMissing[m.number]:
			isMissing[m.number], isQuestion[m.number] = false, m.isNonblocking() && members[m.from]
		case m.revision > cut && members[m.senderName()],
			m.revision < cut && isWhole: // consumed before this cut, and returned by a rollback to another
			r.withdrawn = append(r.withdrawn, m.number)
		default:
			r.include(m)
		}
		return true
	})
	for _, m := range copies {
		if isMissing[m.number] {
			r.returned = append(r.returned, m)
		} else if isQuestion[m.number] {
			r.questions = append(r.questions, m)
		}
	}
	return r, err
}

// Rewind applies a plan of the current command, which must have advanced the revision. If
// mayEmit is set, one event wakes the readers of an inbox to which messages return.
func (c Inboxes) Rewind(r *Rewind, mayEmit bool) {
	if mayEmit && len(r.returned) > 0 {
		c.Emit(hawser.Event{Kind: hawser.EventMessageSent, Name: r.id, Number: r.returned[0].number, Reason: "returned by a rollback"})
	}
	for _, number := range r.withdrawn {
		c.Drop(messageKey(r.id, number))
	}
	for _, m := range slices.Concat(r.returned, r.questions) {
		c.PutListed(messageKey(r.id, m.number), m.value)
	}
	r.box.reset = c.State.Revision
	c.putInbox(r.id, r.box)
}
