// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package table

import (
	"fmt"

	"github.com/hawserdb/hawser"
)

// Agent is an agent's row, including the pending changes of a [Tx].
type Agent struct {
	ID hawser.AgentID
	AgentRecord
	// wasLive and wasTomb record whether the agent is currently stored as a live agent or as a
	// tombstone, which have different key prefixes.
	wasLive, wasTomb bool
	Changed          bool
	// counted is the agent's contribution to its namespace's usage, as last accounted.
	counted agentUsage
	// WriteEpoch is the epoch under which the current command writes, or 0.
	WriteEpoch uint64
	// Nonces holds fingerprints of the agent's most recent requests, to detect retries quickly.
	Nonces Nonces
}

// AgentRecord is the stored form of an agent.
type AgentRecord struct {
	// Head is the highest version number that the agent has used, including numbers used by
	// deletes. It never decreases.
	Head uint64
	// Live is the number of the newest live version, 0 for none.
	Live uint64
	// Floor is the version number that the last delete used; every version at or below it is
	// deleted. Cleared is the version number up to which the storage of those versions has been
	// freed. Invariant: Cleared <= Floor <= Head, and Live == 0 or Live > Floor.
	Floor, Cleared uint64
	// Oldest is a lower bound on the number of the oldest existing version.
	Oldest uint64
	// Stubs is an upper bound on the version number of the agent's newest stub. A stub is the
	// remaining record of a pruned version, kept so that retries are still recognized.
	Stubs uint64
	// MissingUpTo marks a gap in the deduplication window: the records of removed versions up to
	// this number may be missing. That happens if the agent's tombstone was removed or the agent
	// was imported. MissingUpTo is 0 if no record is missing.
	MissingUpTo uint64
	// Versions counts the existing versions, Stored their bytes, and Pins the pinned ones.
	Versions, Stored, Pins uint64
	// Created is the time of the first version since the last delete, and Deleted is the time of
	// the last delete, or 0. The end of a claim on an agent without a version counts as a delete.
	Created, Deleted int64
	// Epoch counts the grants and ends of claims.
	Epoch uint64
	// Fenced is set if writes need a claim's fence. Busy is set if the agent is claimed or has
	// waiters; its resource row has the details.
	Fenced, Busy bool
	// Queued is the number of the agent's undecided transactions. Turn is the revision at which the
	// oldest of them began, or 0. Locked is set if the agent has voted yes in that oldest
	// transaction. Open is the number of decisions that the agent has not acknowledged.
	Queued, Turn, Open uint64
	Locked             bool
	// Stall is stored from [Level10] on.
	Stall Stall
	// Journal is the number of the agent's effect journal, or 0.
	Journal uint64
	// Indexed is set if the agent has an entry in the index of due agents, from [Level4] on.
	Indexed bool
	// Voting is set if the agent has a vote entry in that index, from [Level9] on.
	Voting bool
	// Streaming is set if the agent's output stream has an open turn: output without a step name
	// that is not yet committed or reset. It is stored from [Level4] on.
	Streaming bool
	// Tagged is set if the version Live has tags or lost tags, from [Level5] on.
	Tagged bool
	// Retention spares the agent, and its versions up to SparedUpTo, until the time SparedUntil. An
	// undelete sets both fields, from [Level7] on.
	SparedUpTo  uint64
	SparedUntil int64
	// Inherited is the number in the namespace's [FloorRecord] at which the agent has started, from
	// [Level8] on. The numbers up to it belong to other agents. Invariant: Inherited <= MissingUpTo.
	Inherited uint64
	// FirstEpoch is the epoch of the first claim that this cluster has granted from [Level8] on, or 0.
	FirstEpoch uint64
	// Steps is stored from [Level11] on.
	Steps Steps
	// LastError is stored from [Level11] on.
	LastError LastError
	// CutVersion is the version that the latest rollback to a cut created, or 0. It is stored from [Level11] on.
	CutVersion uint64
}

// HasPast reports whether the agent has ever used a version number.
func (a *AgentRecord) HasPast() bool { return a.Head > a.Inherited }

// BaseEpoch returns the agent's epoch before its first claim, or 0 if that is not known.
func (a *AgentRecord) BaseEpoch() uint64 { return max(a.FirstEpoch, 1) - 1 }

// Spared returns the number up to which retention must keep the agent's versions at the given time,
// or 0.
func (a *AgentRecord) Spared(now int64) uint64 {
	if now >= a.SparedUntil {
		return 0
	}
	return a.SparedUpTo
}

// Fields implements [Record].
func (a *AgentRecord) Fields(f *Fields) {
	f.Format()
	f.Uint(&a.Head, &a.Live, &a.Floor, &a.Cleared, &a.Oldest, &a.Stubs, &a.MissingUpTo, &a.Versions, &a.Stored, &a.Pins)
	f.Int(&a.Created, &a.Deleted)
	f.Uint(&a.Epoch, &a.Queued, &a.Turn, &a.Open, &a.Journal)
	f.Bool(&a.Fenced)
	hasSteps := a.Steps != Steps{}
	hasError := !a.LastError.IsZero()
	hasCut := a.CutVersion != 0
	Flags(f, &a.Busy, &a.Streaming, &a.Voting, &hasSteps, &hasError, &hasCut)
	if hasCut {
		f.Uint(&a.CutVersion)
		f.Check(a.CutVersion != 0 && a.CutVersion <= a.Head)
	}
	if hasSteps {
		a.Steps.Fields(f)
	}
	if hasError {
		a.LastError.Fields(f)
	}
	isSpared := a.SparedUpTo != 0
	hasInherited := a.Inherited != 0
	wasClaimed := a.FirstEpoch != 0
	isStalled := a.Stall != Stall{}
	Flags(f, &a.Locked, &a.Indexed, &a.Tagged, &isSpared, &hasInherited, &wasClaimed, &isStalled)
	if isSpared {
		f.Uint(&a.SparedUpTo)
		f.Int(&a.SparedUntil)
		f.Check(a.SparedUpTo != 0)
	}
	if hasInherited {
		f.Uint(&a.Inherited)
		f.Check(a.Inherited != 0 && a.Inherited <= a.MissingUpTo)
	}
	if wasClaimed {
		f.Uint(&a.FirstEpoch)
		f.Check(a.FirstEpoch != 0 && a.FirstEpoch <= a.Epoch)
	}
	if isStalled {
		a.Stall.Fields(f)
		f.Check(a.Queued > 0)
	}
	f.Check(a.Cleared <= a.Floor && a.Floor <= a.Head && a.Live <= a.Head && (a.Live == 0 || a.Live > a.Floor) && a.Stubs <= a.Head && a.MissingUpTo <= a.Head &&
		(!a.Locked || a.Queued > 0) && (a.Turn == 0) == (a.Queued == 0))
}

// Removable reports whether the tombstone a can be removed: it was deleted before the given time,
// is fully reclaimed, has no claim or waiter, and is in no transaction.
func (a *AgentRecord) Removable(before int64) bool {
	return a.Deleted < before && a.Cleared == a.Floor && !a.Busy && a.Queued == 0 && a.Open == 0
}

// Agent returns an agent, including pending changes. An agent that does not exist starts with the
// version number and epoch in its namespace's [FloorRecord].
func (tx *Tx) Agent(id hawser.AgentID) (*Agent, error) {
	a, err := tx.loadAgent(id)
	if err != nil {
		return nil, err
	}
	if a.hasRecord() {
		tx.batch.changes.addOwner(a)
		return a, nil
	}
	floor, err := tx.floor(id.Namespace) // reread the namespace's starting version number, which may have risen since the agent was loaded
	a.AgentRecord = floor.Start(tx.State.Level)
	return a, err
}

// Live returns the number of an agent's newest version, or 0. For an agent that does not exist, it is
// cheaper than [Tx.Agent].
func (tx *Tx) Live(id hawser.AgentID) (uint64, error) {
	a, err := tx.loadAgent(id)
	if err != nil || !a.hasRecord() {
		return 0, err
	}
	tx.batch.changes.addOwner(a)
	return a.Live, nil
}

// hasRecord reports whether a has a stored or pending record.
func (a *Agent) hasRecord() bool { return a.wasLive || a.wasTomb || a.Changed }

// loadAgent returns the batch's copy of an agent.
func (tx *Tx) loadAgent(id hawser.AgentID) (*Agent, error) {
	if a, ok := tx.agents[id]; ok {
		return a, nil
	}
	a, err := tx.readAgent(id)
	if err != nil {
		return nil, err
	}
	if tx.agents == nil {
		tx.agents = make(map[hawser.AgentID]*Agent)
	}
	tx.agents[id] = a
	tx.order = append(tx.order, a)
	return a, nil
}

// readAgent returns an agent as it was before the batch.
func (tx *Tx) readAgent(id hawser.AgentID) (*Agent, error) {
	a := tx.cache.newAgent()
	a.ID = id
	tx.Key = AgentKey(tx.Key[:0], PrefixAgent, id)
	switch kept := tx.cache.agents.get(tx.Key); {
	case len(kept) > 0:
		f := Decoder(kept)
		a.fields(&f)
		if f.End() != nil {
			return nil, DamagedKey("memory", id, 0)
		}
		a.wasLive, a.wasTomb = a.Live != 0, a.Live == 0
	case kept == nil:
		rec, family, err := ReadAgent(tx.Source, &tx.Key, id)
		if err != nil {
			return nil, err
		}
		a.AgentRecord, a.wasLive, a.wasTomb = rec, family == PrefixAgent, family == PrefixTombstone
	}
	a.counted = a.usage()
	return a, nil
}

// fields encodes or decodes the form of an agent that [RowCache] caches.
func (a *Agent) fields(f *Fields) {
	rec := &a.AgentRecord
	rec.Fields(f)
	a.Nonces.fields(f, a.Head)
}

// Seen returns the agents loaded since the batch began.
func (tx *Tx) Seen() []*Agent { return tx.order }

// ReadAgent returns an agent's record and its key prefix. The prefix is 0 if the agent does not
// exist.
func ReadAgent(src Source, scratch *[]byte, id hawser.AgentID) (AgentRecord, byte, error) {
	for _, prefix := range [...]byte{PrefixAgent, PrefixTombstone} {
		*scratch = AgentKey((*scratch)[:0], prefix, id)
		value, ok, err := src.Get(*scratch)
		if err != nil {
			return AgentRecord{}, 0, err
		}
		if !ok {
			continue
		}
		var rec AgentRecord
		if err := Decode(value, &rec); err != nil || (rec.Live != 0) != (prefix == PrefixAgent) {
			return AgentRecord{}, 0, DamagedKey("agent", id, 0)
		}
		return rec, prefix, nil
	}
	return AgentRecord{}, 0, nil
}

func (tx *Tx) putAgent(a *Agent) {
	prefix, other, inOther := byte(PrefixAgent), byte(PrefixTombstone), a.wasTomb
	if a.Live == 0 {
		prefix, other, inOther = PrefixTombstone, PrefixAgent, a.wasLive
	}
	if inOther {
		tx.Key = AgentKey(tx.Key[:0], other, a.ID)
		tx.batch.Delete(tx.Key)
	}
	tx.Key = AgentKey(tx.Key[:0], prefix, a.ID)
	tx.Value = Encode(tx.Value[:0], &a.AgentRecord)
	tx.batch.Set(tx.Key, tx.Value)
	a.wasLive, a.wasTomb, a.Changed = a.Live != 0, a.Live == 0, false
}

// MarkGarbage adds an agent to the index of agents with data to reclaim, or removes it.
func (tx *Tx) MarkGarbage(id hawser.AgentID, is bool) {
	tx.Key = AgentKey(tx.Key[:0], PrefixGarbage, id)
	if is {
		tx.batch.Set(tx.Key)
	} else {
		tx.batch.Delete(tx.Key)
	}
}

// IsTombstone reports whether a is a tombstone: it has no live version, but has a stored or pending
// record. An agent that never existed is not a tombstone.
func (a *Agent) IsTombstone() bool { return a.Live == 0 && a.hasRecord() }

// DropAgent removes an agent's record, but not its versions. It raises the namespace's
// [FloorRecord], so that new agents start with higher version numbers and epochs than the removed
// agent had.
func (tx *Tx) DropAgent(a *Agent) error {
	if err := tx.Account(a); err != nil {
		return err
	}
	floor, err := tx.floor(a.ID.Namespace)
	if err != nil {
		return err
	}
	for _, prefix := range [...]byte{PrefixTombstone, PrefixAgent} {
		tx.Key = AgentKey(tx.Key[:0], prefix, a.ID)
		tx.batch.Delete(tx.Key)
	}
	floor = FloorRecord{Number: max(floor.Number, a.Head), Epoch: max(floor.Epoch, a.Epoch)}
	tx.Put(FloorKey(a.ID.Namespace), Encode(nil, &floor))
	a.AgentRecord, a.Nonces = floor.Start(tx.State.Level), Nonces{}
	a.wasLive, a.wasTomb, a.Changed = false, false, false
	return nil
}

// FloorRecord is the floor of a namespace: the version number and epoch at which new agents start.
// The floor is at least as high as the values of every agent whose tombstone was removed, so that a
// recreated agent never reuses a number.
type FloorRecord struct{ Number, Epoch uint64 }

// Fields implements [Record].
func (r *FloorRecord) Fields(f *Fields) {
	f.Format()
	f.Uint(&r.Number, &r.Epoch)
}

// Start returns the initial record of an agent that does not exist yet. The agent's version numbers
// and epochs continue from those in r. Below [Level8], the record equals that of a deleted agent.
func (r FloorRecord) Start(level uint32) AgentRecord {
	a := AgentRecord{Head: r.Number, Floor: r.Number, Cleared: r.Number, MissingUpTo: r.Number, Epoch: r.Epoch}
	if r.Number > 0 {
		a.Oldest = r.Number + 1
	}
	if level >= Level8 {
		a.Inherited = r.Number
	}
	return a
}

// FloorKey returns the key of a namespace's [FloorRecord], which holds the version number and epoch
// at which new agents start.
func FloorKey(namespace string) []byte { return append([]byte{PrefixFloor}, namespace...) }

// floor returns the version number and epoch at which new agents of a namespace start, or the zero
// value if none is stored.
func (tx *Tx) floor(namespace string) (FloorRecord, error) {
	value, err := tx.Get(FloorKey(namespace))
	if err != nil {
		return FloorRecord{}, err
	}
	return NamedFloor(namespace, value)
}

// NamedFloor decodes the stored [FloorRecord] of a namespace, and names the namespace in its error.
// A nil value yields the zero record.
func NamedFloor(namespace string, value []byte) (FloorRecord, error) {
	if value == nil {
		return FloorRecord{}, nil
	}
	f, err := Parse[FloorRecord](value)
	if err != nil {
		err = Damaged(fmt.Sprintf("floor of namespace %q", namespace), err)
	}
	return *f, err
}

// ForgetAgents drops all loaded agents from tx except the given one.
func (tx *Tx) ForgetAgents(except hawser.AgentID) {
	last := tx.agents[except]
	clear(tx.agents)
	if last != nil {
		tx.agents[except] = last
	}
	clear(tx.chain)
	tx.order = nil
}
