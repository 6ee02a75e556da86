// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package effect

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/snapshot"
)

// Export yields the journals of the selected agents. Each journal is followed by its effects, and
// comes after the journal that it inherits from. From the journal of an unselected agent, Export
// yields only the part that selected forks inherit. yield must not retain the items. Export holds
// in memory one entry for each journal that forks inherit from.
func (c Journals) Export(s table.Selection, yield func(snapshot.Item) error) error {
	x := exporter{c: c, yield: yield, read: map[uint64]*inheritedJournal{}}
	if err := c.each(s, x.note); err != nil {
		return err
	}
	return c.each(s, func(id hawser.AgentID, number uint64) error { return x.journal(number, id) })
}

// each calls f with the agents of a selection that have a journal.
func (c Journals) each(s table.Selection, f func(id hawser.AgentID, journal uint64) error) error {
	for _, family := range [...]byte{table.PrefixAgent, table.PrefixTombstone} {
		if err := s.Within(family, func(lower, upper []byte) error {
			return c.Scan(lower, upper, func(key, value []byte) (bool, error) {
				id, ok := table.SplitAgentKey(key)
				a, err := table.Parse[table.AgentRecord](value)
				if err != nil || !ok {
					return false, table.DamagedKey("agent", id, 0)
				}
				if a.Journal != 0 {
					err = f(id, a.Journal)
				}
				return true, err
			})
		}); err != nil {
			return err
		}
	}
	return nil
}

// inheritedJournal tracks a journal that forks inherit from.
type inheritedJournal struct {
	// owner is the agent that owns the journal, or zero if that agent is not being exported. In
	// that case the export includes only the effects that forks inherit. The field below is the
	// exclusive upper bound on the sequence numbers of those effects.
	owner hawser.AgentID
	below uint64
	done  bool
}

type exporter struct {
	c     Journals
	yield func(snapshot.Item) error
	read  map[uint64]*inheritedJournal
}

func (x *exporter) of(journal uint64) *inheritedJournal {
	if x.read[journal] == nil {
		x.read[journal] = &inheritedJournal{}
	}
	return x.read[journal]
}

// note records which effects an agent inherits from the journals of other agents.
func (x *exporter) note(id hawser.AgentID, number uint64) error {
	for owner := true; number != 0; owner = false {
		j, err := x.c.journal(number)
		if err != nil {
			return err
		}
		if owner && j.children > 0 {
			x.of(number).owner = id
		}
		if j.parent != 0 {
			p := x.of(j.parent)
			if p.below >= j.position {
				return nil // stop, because an earlier call has already recorded what is needed from this journal and its ancestors
			}
			p.below = j.position
		}
		number = j.parent
	}
	return nil
}

// journal yields a journal and its effects. It first yields the journal's parent.
func (x *exporter) journal(number uint64, owner hawser.AgentID) error {
	below := uint64(math.MaxUint64)
	if read := x.read[number]; read != nil {
		if read.done {
			return nil
		}
		if read.done, owner = true, read.owner; owner.IsZero() {
			below = read.below
		}
	}
	j, err := x.c.journal(number)
	if err != nil {
		return err
	}
	if j.parent != 0 {
		if err := x.journal(j.parent, hawser.AgentID{}); err != nil {
			return err
		}
	}
	if err := x.yield(j.item(number, owner)); err != nil {
		return err
	}
	return x.effects(number, below)
}

// item converts the journal's record to an archive item.
func (j *journalRecord) item(number uint64, owner hawser.AgentID) *snapshot.Journal {
	item := &snapshot.Journal{
		Number: number, Owner: owner, Parent: j.parent, Position: j.position, From: j.from, Inherited: j.inherited, InheritedBytes: j.inheritedBytes,
	}
	for _, w := range j.rewinds {
		item.Rewinds = append(item.Rewinds, snapshot.Rewind{Start: w.start, At: w.at, To: w.to})
	}
	return item
}

// exportWindow is the number of a journal's effects that an export sorts in memory at a time.
const exportWindow = 1 << 20

// effects yields a journal's effects in sequence order, up to but excluding the sequence number
// below.
func (x *exporter) effects(journal, below uint64) error {
	type entry struct {
		sequence uint64
		id       string
	}
	for from := uint64(0); from < below; {
		var entries []entry
		next := below
		for _, index := range [...]byte{journalOpen, journalEnded} {
			lower := append(journalKey(journal), index)
			if err := x.c.Scan(lower, table.KeyAfter(lower), func(key, value []byte) (bool, error) {
				switch sequence := binary.BigEndian.Uint64(key[len(key)-8:]); {
				case sequence < from || sequence >= below:
				case sequence-from < exportWindow:
					entries = append(entries, entry{sequence, string(value)})
				default:
					next = min(next, sequence)
				}
				return true, nil
			}); err != nil {
				return err
			}
		}
		slices.SortFunc(entries, func(a, b entry) int { return cmp.Compare(a.sequence, b.sequence) })
		for _, e := range entries {
			if err := x.effect(journal, e.id); err != nil {
				return err
			}
		}
		from = next
	}
	return nil
}

// effect yields an effect. A long result takes several items.
func (x *exporter) effect(journal uint64, id string) error {
	e, err := x.c.indexed(journal, id)
	if err != nil {
		return err
	}
	rest, err := x.c.result(journal, id, e)
	if err != nil {
		return err
	}
	if e.isGone() {
		rest = []byte(hawser.EffectResultNotKept)
	}
	for continues := false; !continues || len(rest) > 0; continues = true {
		item := &snapshot.Effect{Effect: e.info(hawser.AgentID{}, id, false), Journal: journal, Sequence: e.sequence, Nonce: e.nonce, Since: e.since, Continues: continues}
		n := min(len(rest), maxEffectResult)
		item.Result, item.ResultSize, item.ResultGone, rest = rest[:n], int64(n), false, rest[n:]
		if err := x.yield(item); err != nil {
			return err
		}
	}
	return nil
}

// ImportJournal creates an effect journal from an archive item. In an archive, a journal without an
// agent must be followed by the journal of a fork that inherits from it. To check this,
// ImportJournal returns the number of a journal without an agent as next, and the caller passes
// that number as waiting in the following call. next is 0 for a journal with an agent.
func (c Journals) ImportJournal(item *snapshot.Journal, waiting uint64) (next uint64, refusal, err error) {
	there, err := c.Get(journalKey(item.Number))
	if err != nil {
		return 0, nil, err
	}
	switch {
	case there != nil:
		return 0, fmt.Errorf("journal %d comes twice", item.Number), nil
	case waiting != 0 && item.Parent != waiting:
		return 0, fmt.Errorf("journal %d is read by nobody", waiting), nil
	case len(item.Rewinds) > maxRewinds:
		return 0, fmt.Errorf("journal %d has more rollbacks than it can have", item.Number), nil
	}
	j := &journalRecord{
		owned: !item.Owner.IsZero(), parent: item.Parent, position: item.Position, from: item.From, inherited: item.Inherited, inheritedBytes: item.InheritedBytes, next: 1,
	}
	for _, w := range item.Rewinds {
		j.rewinds = append(j.rewinds, rewind{w.Start, w.At, w.To})
	}
	if refusal, err := c.inheritFrom(j, waiting != 0); refusal != nil || err != nil {
		return 0, refusal, err
	}
	if j.owned {
		a, err := c.Agent(item.Owner)
		if err != nil {
			return 0, nil, err
		}
		if a.Journal != 0 {
			return 0, fmt.Errorf("agent %q has two journals", item.Owner), nil
		}
		a.Journal, a.Changed = item.Number, true
	} else {
		j.children, next = 1, item.Number // a journal without an agent exists only for a fork, so count that fork as a child; its journal must come next in the archive
	}
	c.putJournal(item.Number, j)
	newest, err := c.newestJournal()
	if err == nil && item.Number > newest {
		c.Put(journalsKey(), binary.AppendUvarint(nil, item.Number))
	}
	return next, nil, err
}

// inheritFrom links an imported journal to the parent that it inherits effects from. If counted is
// true, the parent's count of children already includes the journal.
func (c Journals) inheritFrom(j *journalRecord, counted bool) (refusal, err error) {
	if j.parent == 0 {
		return nil, nil
	}
	there, err := c.Get(journalKey(j.parent))
	if err != nil {
		return nil, err
	}
	if there == nil {
		return fmt.Errorf("journal %d, from which another one inherits, is not there", j.parent), nil
	}
	p, err := c.journal(j.parent)
	if err != nil {
		return nil, err
	}
	if j.depth = p.depth + 1; j.depth >= maxForkDepth {
		return fmt.Errorf("a fork inherits from more than %d journals", maxForkDepth), nil
	}
	if !counted {
		p.children++
	}
	p.shared, p.next = max(p.shared, j.position), max(p.next, j.position)
	c.putJournal(j.parent, p)
	return nil, nil
}

// ImportEffect appends an effect to a journal.
func (c Journals) ImportEffect(item *snapshot.Effect) (refusal, err error) {
	there, err := c.Get(journalKey(item.Journal))
	if err != nil {
		return nil, err
	}
	if there == nil {
		return fmt.Errorf("effect %q is in no journal", item.ID), nil
	}
	j, err := c.journal(item.Journal)
	if err != nil {
		return nil, err
	}
	before, err := c.effect(item.Journal, item.ID)
	switch {
	case err != nil:
		return nil, err
	case item.Continues:
		return c.continueResult(j, before, item)
	case before != nil || item.Sequence < j.next:
		return fmt.Errorf("effect %q comes twice, or is out of order", item.ID), nil
	case !validEffect(item.ID) || len(item.Description) > maxEffectDescription || len(item.Result) > maxEffectResult:
		return fmt.Errorf("effect %q has an id, a description or a result that is too long", item.ID), nil
	case j.count >= maxEffects && c.State.Level < table.Level3:
		return fmt.Errorf("journal %d has more effects than it can have before all nodes are upgraded", item.Journal), nil
	}
	e := &effectRecord{
		sequence: item.Sequence, state: item.State, policy: item.Policy, nonce: item.Nonce, key: item.Key, description: item.Description, input: item.Input,
		attempts: item.Attempts, instance: item.Instance, epoch: item.Epoch, head: item.Head, begun: stamp(item.BegunAt), version: item.Version, since: item.Since,
		finished: stamp(item.FinishedAt), reason: item.Reason, resolved: item.Resolved, revision: uint64(item.Revision),
	}
	if e.state.Finished() {
		e.digest = (&outcome{failed: e.state == hawser.EffectFailed, result: item.Result}).digest()
		j.last = max(j.last, e.since)
	} else {
		j.open++
	}
	e.size = uint64(len(c.storedResult(j, e, item.Result)))
	j.count, j.bytes, j.next = j.count+1, j.bytes+e.size, item.Sequence+1
	if e.size > 0 {
		c.Put(effectKey(item.Journal, journalResult, item.ID), item.Result)
	}
	c.Put(effectKey(item.Journal, journalEffect, item.ID), table.Encode(nil, e))
	c.PutListed(e.indexKey(item.Journal), []byte(item.ID))
	c.putJournal(item.Journal, j)
	return nil, nil
}

// continueResult appends to the result of the effect that was imported last.
func (c Journals) continueResult(j *journalRecord, e *effectRecord, item *snapshot.Effect) (refusal, err error) {
	switch {
	case c.State.Level < table.Level3:
		return fmt.Errorf("effect %q has a longer result than it can have before all nodes are upgraded", item.ID), nil
	case e == nil || e.sequence != item.Sequence || e.sequence+1 != j.next || e.size == 0 || e.size+uint64(len(item.Result)) > c.maxResult():
		return fmt.Errorf("a piece of the result of effect %q is out of order, or one too many", item.ID), nil
	}
	if err := c.appendResult(item.Journal, item.ID, e, item.Result); err != nil {
		return nil, err
	}
	j.bytes += uint64(len(item.Result))
	c.Put(effectKey(item.Journal, journalEffect, item.ID), table.Encode(nil, e))
	c.putJournal(item.Journal, j)
	return nil, nil
}

// stamp converts t to its stored form, which is 0 for the zero time.
func stamp(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixNano()
}
