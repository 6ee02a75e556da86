// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package effect

import (
	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// Inherit makes a fork inherit the current effects of its source.
func (c Journals) Inherit(a *table.Agent, source hawser.AgentID, from uint64) error {
	parent, position, from, err := c.forkParent(source, from)
	if err != nil || parent == 0 {
		return err
	}
	j := &journalRecord{owned: true, next: 1}
	if a.Journal != 0 {
		if j, err = c.journal(a.Journal); err != nil {
			return err
		}
	} else if a.Journal, err = c.newJournal(); err != nil {
		return err
	}
	a.Changed = true
	return c.link(a.Journal, j, parent, position, from)
}

// Adopt makes a journal inherit from the journal of a deleted agent with the same name, as if it
// belonged to a fork of that agent. Adopt does nothing if the journal already has a parent or
// children, because their depths would change.
func (c Journals) Adopt(journal uint64, earlier *table.AgentRecord) error {
	parent, position, from, err := c.forkParentOf(earlier.Journal, earlier.Live)
	if err != nil || parent == 0 {
		return err
	}
	j, err := c.journal(journal)
	if err != nil || j.parent != 0 || j.children > 0 {
		return err
	}
	if p, err := c.journal(parent); err != nil || p.depth+1 >= maxForkDepth {
		return err
	}
	return c.link(journal, j, parent, position, from)
}

// link makes journal j inherit effects from the journal with the number parent, and stores both
// journals. number is the number of j.
func (c Journals) link(number uint64, j *journalRecord, parent, position, from uint64) error {
	p, err := c.journal(parent)
	if err != nil {
		return err
	}
	p.children, p.shared = p.children+1, max(p.shared, position)
	j.parent, j.position, j.from, j.depth = parent, position, from, p.depth+1
	j.inherited, j.inheritedBytes = p.count+p.inherited, p.bytes+p.open*maxEffectResult+p.inheritedBytes
	c.putJournal(parent, p)
	c.putJournal(number, j)
	return nil
}

// forkParent returns the journal that a fork of source inherits from: the source's own journal, or
// that journal's parent if it is empty.
func (c Journals) forkParent(source hawser.AgentID, number uint64) (parent, position, from uint64, err error) {
	a, err := c.Agent(source)
	if err != nil {
		return 0, 0, 0, err
	}
	return c.forkParentOf(a.Journal, number)
}

// forkParentOf is like forkParent, but takes the journal number of the agent that is being forked.
// That number is 0 if the agent has no journal.
func (c Journals) forkParentOf(journal, number uint64) (parent, position, from uint64, err error) {
	if journal == 0 {
		return 0, 0, 0, nil
	}
	j, err := c.journal(journal)
	if err != nil {
		return 0, 0, 0, err
	}
	if j.count > 0 {
		return journal, j.next, number, nil
	}
	return j.parent, j.position, j.from, nil
}

// CheckFork refuses to fork an agent that inherits from too many journals already.
func (c Journals) CheckFork(source hawser.AgentID) (refusal, err error) {
	parent, _, _, err := c.forkParent(source, 0)
	if err != nil || parent == 0 {
		return nil, err
	}
	j, err := c.journal(parent)
	if err != nil || j.depth+1 < maxForkDepth {
		return nil, err
	}
	return hawser.Errorf(hawser.CodeOverloaded, "fork", source.String(),
		"the limit of %d nested forks with their own effects is reached; fork an earlier agent, or save the state as a new agent", maxForkDepth), nil
}

// Rewind records a rollback in the agent's journal. at is the version that the rollback created,
// and to is the version that it copied. Rewind does nothing if no effect has finished and no
// rollback has been recorded since the copied version.
func (c Journals) Rewind(a *table.Agent, at, to uint64) error {
	if a.Journal == 0 {
		return nil
	}
	j, err := c.journal(a.Journal)
	if err != nil {
		return err
	}
	if n := len(j.rewinds); j.last <= to && (n == 0 || j.rewinds[n-1].at <= to) {
		return nil
	}
	if err := c.redate(a.Journal, j, at); err != nil {
		return err
	}
	j.rewinds = append(j.rewinds, rewind{at, at, to})
	if len(j.rewinds) > maxRewinds {
		first, second := j.rewinds[0], j.rewinds[1]
		j.rewinds[1] = rewind{first.start, second.at, min(first.to, second.to)}
		j.rewinds = j.rewinds[1:]
	}
	c.putJournal(a.Journal, j)
	return nil
}

// redate corrects the journal after a rollback that creates version at. It lowers each
// effectRecord.since, the first version that could include an effect's outcome, to at most at. The
// value can be higher if the effect finished while a vote had staged a version, and the transaction
// then aborted. Without this correction, versions after the rollback would appear to include the
// effect's outcome.
func (c Journals) redate(journal uint64, j *journalRecord, at uint64) error {
	if j.last <= at {
		return nil
	}
	var ids []string
	err := c.Scan(endedKey(journal, at+1), append(journalKey(journal), journalEnded+1), func(_, value []byte) (bool, error) {
		ids = append(ids, string(value))
		return true, nil
	})
	if err != nil {
		return err
	}
	for _, id := range ids {
		e, err := c.indexed(journal, id)
		if err != nil {
			return err
		}
		c.Drop(e.indexKey(journal))
		e.since = at
		c.PutListed(effectKey(journal, journalEffect, id), table.Encode(nil, e))
		c.PutListed(e.indexKey(journal), []byte(id))
	}
	if j.last = at; j.dropped.since >= at {
		j.dropped = indexPos{since: at}
	}
	return nil
}

// Leave detaches a deleted agent from its effect journal. The journal remains stored as long as
// forks inherit from it.
func (c Journals) Leave(a *table.Agent) error {
	number := a.Journal
	if number == 0 {
		return nil
	}
	a.Journal, a.Changed = 0, true
	for owner := true; number != 0; owner = false {
		j, err := c.journal(number)
		if err != nil {
			return err
		}
		if owner {
			j.owned = false
		} else if j.children--; j.children == 0 {
			j.shared, j.forgotten = 0, indexPos{}
		}
		if j.owned || j.children > 0 {
			c.putJournal(number, j)
			return nil
		}
		c.dropJournal(number)
		number = j.parent
	}
	return nil
}

// dropJournal removes an effect journal that is no longer read by an agent or a fork.
func (c Journals) dropJournal(number uint64) {
	lower := journalKey(number)
	c.DropRange(lower, table.KeyAfter(lower))
}
