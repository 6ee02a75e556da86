// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package effect

import (
	"crypto/sha256"
	"encoding/binary"
	"math"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// These limits are part of [table.Level1] and must not change.
const (
	maxEffectID          = 128
	maxEffectDescription = 256
	maxEffectResult      = 64 << 10
	maxEffectsPerSave    = 16
	maxEffects           = 10_000
	maxEffectResults     = 16 << 20
	maxForkDepth         = 64
	maxForget            = 1_000
	// maxRewinds is the number of an agent's rollbacks for which its effect journal keeps separate
	// records.
	maxRewinds = 64
)

// journalRecord is the stored form of a journal, which holds the effects of one agent. A fork also
// reads the journal of its source. A journal outlives its agent as long as forks read it.
type journalRecord struct {
	// owned is set while the journal's agent exists. children counts the journals that inherit from
	// this journal. Invariant: owned or children > 0.
	owned    bool
	children uint64
	// parent is the journal that this journal inherits from, or 0. This journal inherits the
	// parent's effects whose sequence numbers are less than position. depth is the number of
	// ancestors.
	parent, position, depth uint64
	// from is the version number at which the agent of the parent journal was forked.
	from uint64
	// inherited counts the inherited effects, and inheritedBytes is the size of their results. An
	// open effect counts as a result of the maximum size.
	inherited, inheritedBytes uint64
	// next is the sequence number of the next effect. shared is an exclusive upper bound on the
	// sequence numbers of the effects that forks inherit; those effects must not be removed.
	next, shared uint64
	// count is the number of this journal's effects, open the number of open ones, and bytes the
	// total size of the results.
	count, open, bytes uint64
	// last is the highest effectRecord.since in this journal, that is, the first version that can
	// include the newest outcome.
	last uint64
	// rewinds lists the agent's rollbacks in ascending order. A rollback is listed only if it
	// returned to a version from before an effect finished, or from before an earlier rollback.
	rewinds []rewind

	// The following fields were added in [table.Level3].

	// dropped and forgotten are positions in the index of finished effects, up to which the journal
	// has been trimmed. Effects before dropped have lost their results. Effects before forgotten
	// have been removed, unless they were rolled back or are shared with another journal.
	dropped, forgotten indexPos
	// staged is the total size of the long results that have arrived only in part.
	staged uint64
}

// indexPos is a position in the index of finished effects.
type indexPos struct{ since, sequence uint64 }

func (p indexPos) key(journal uint64) []byte {
	return binary.BigEndian.AppendUint64(endedKey(journal, p.since), p.sequence)
}

func (p indexPos) before(q indexPos) bool {
	return p.since < q.since || p.since == q.since && p.sequence < q.sequence
}

// indexPosOf returns the position that an index key encodes.
func indexPosOf(key []byte) indexPos {
	return indexPos{binary.BigEndian.Uint64(key[len(key)-16:]), binary.BigEndian.Uint64(key[len(key)-8:])}
}

// rewind records a rollback of the journal's agent. The rollback created version number at as a
// copy of version number to.
//
// One rewind may summarize several rollbacks. start is then the version that the first of them
// created. The summary is conservative: an effect that finished between the versions to and at
// counts as missing from every version from start on, even if a version does include it. Invariant:
// start <= at, and to < at.
type rewind struct{ start, at, to uint64 }

// Fields implements [table.Record].
func (j *journalRecord) Fields(f *table.Fields) {
	f.Format()
	f.Bool(&j.owned)
	f.Uint(&j.children, &j.parent, &j.position, &j.depth, &j.from, &j.inherited, &j.inheritedBytes, &j.next, &j.shared, &j.count, &j.open, &j.bytes, &j.last)
	for i := range table.Items(f, 3, &j.rewinds) {
		w := &j.rewinds[i]
		f.Uint(&w.start, &w.at, &w.to)
	}
	isTrimmed := func() bool { return j.dropped != indexPos{} || j.forgotten != indexPos{} || j.staged != 0 }
	if f.More(isTrimmed()) {
		f.Uint(&j.dropped.since, &j.dropped.sequence, &j.forgotten.since, &j.forgotten.sequence, &j.staged)
		f.Check(isTrimmed())
	}
	f.Check((j.owned || j.children > 0) && j.next > 0 && j.open <= j.count && j.shared <= j.next)
}

// reflects reports whether an effect's outcome is part of the agent's version with the given
// number. That is the case if the version was saved after the effect finished, with no rollback in
// between. since is the first version number that could include the outcome.
func (j *journalRecord) reflects(number, since uint64) bool {
	for _, w := range slices.Backward(j.rewinds) {
		if w.start > number {
			continue
		}
		if since > w.at {
			break
		}
		number = min(number, w.to)
	}
	return since <= number
}

// span is an inclusive range of version numbers. It selects the finished effects whose outcomes
// were first included in a version of that range; see effectRecord.since.
type span struct{ low, high uint64 }

// unreflected returns the ranges of finished effects whose outcomes the given version does not
// include, newest first. The result is consistent with [journalRecord.reflects].
func (j *journalRecord) unreflected(number uint64) (spans []span) {
	high := uint64(math.MaxUint64 - 1)
	above := func(since uint64) {
		if since < high {
			spans = append(spans, span{since + 1, high})
		}
	}
	for _, w := range slices.Backward(j.rewinds) {
		if w.start <= number {
			above(max(w.at, number))
			high, number = min(high, w.at), min(number, w.to)
		}
	}
	above(number)
	return spans
}

// effectRecord is the stored form of an effect, without its result.
type effectRecord struct {
	// sequence orders the effects of a journal by their arrival.
	sequence uint64
	state    hawser.EffectState
	policy   hawser.EffectPolicy
	// nonce identifies the most recent call that began the effect.
	nonce       hawser.Nonce
	key         string
	description string
	input       hawser.Hash
	attempts    uint32
	instance    string
	epoch, head uint64
	begun       int64
	// version is the number of the version that was saved together with the effect's outcome, or 0.
	// since is the number of the first version whose state could include that outcome.
	version, since uint64
	finished       int64
	reason         string
	resolved       bool
	// digest and size describe the result. The digest is notKept if the result was dropped, and zero
	// if the result is chunked.
	digest   hawser.Hash
	size     uint64
	revision uint64

	// retriedBy identifies the most recent call that resolved a named attempt as retry, or is zero. It
	// was added in [table.Level10].
	retriedBy hawser.Nonce
}

// Fields implements [table.Record].
func (e *effectRecord) Fields(f *table.Fields) {
	f.Format()
	f.Byte((*byte)(&e.state))
	f.Byte((*byte)(&e.policy))
	f.Raw(e.nonce[:])
	f.Raw(e.input[:])
	f.Raw(e.digest[:])
	f.Uint(&e.sequence)
	f.Uint32(&e.attempts)
	f.Uint(&e.epoch, &e.head)
	f.Int63(&e.begun)
	f.Uint(&e.version, &e.since)
	f.Int63(&e.finished)
	f.Uint(&e.size, &e.revision)
	f.String(&e.key, &e.description, &e.instance, &e.reason)
	f.Bool(&e.resolved)
	if f.More(e.retriedBy != hawser.Nonce{}) {
		f.Raw(e.retriedBy[:])
		f.Check(e.retriedBy != hawser.Nonce{})
	}
	f.Check(e.sequence > 0 && e.state >= hawser.EffectOpen && e.state <= hawser.EffectRetry && e.state.Finished() == (e.since != 0))
}

// notKept is the digest that marks an effect whose result was dropped. The hashed text is frozen at
// [table.Level3].
var notKept = hawser.Hash(sha256.Sum256([]byte(hawser.EffectResultNotKept)))

// isGone reports whether the effect is done and its result was dropped. An effect that finished
// before the cluster reached [table.Level3] may have the placeholder [hawser.EffectResultNotKept]
// stored as its result.
func (e *effectRecord) isGone() bool { return e.digest == notKept }

// info describes an effect of an agent, without its result.
func (e *effectRecord) info(agent hawser.AgentID, id string, inherited bool) hawser.Effect {
	info := hawser.Effect{
		Agent: agent, ID: id, State: e.state, Policy: e.policy, Key: e.key, Description: e.description, Input: e.input, Attempts: e.attempts,
		Instance: e.instance, Epoch: e.epoch, Head: e.head, BegunAt: table.Unix(e.begun), Version: e.version, Reason: e.reason, Resolved: e.resolved,
		ResultSize: int64(e.size), Revision: hawser.Revision(e.revision), Inherited: inherited,
	}
	if e.isGone() {
		info.ResultSize, info.ResultGone = 0, true
	}
	if e.finished != 0 {
		info.FinishedAt = table.Unix(e.finished)
	}
	return info
}

// A key of a journal consists of the journal's number, one of these bytes, and a suffix.
const (
	journalEffect = 'e' // an effect's record; the suffix is the effect's id
	journalResult = 'r' // an effect's result; the suffix is the effect's id
	journalChunk  = 'c' // a chunk of a result; the suffix is the effect's id, a zero byte and the chunk's index
	journalOpen   = 'o' // the index of open effects; the suffix is the sequence number
	journalEnded  = 'd' // the index of finished effects; the suffix is the first version that could include the outcome, and then the effect's sequence number
	journalPieces = 'p' // the pieces of an effect's result that has not fully arrived; the suffix is the effect's id, a zero byte and the result's digest, and for a chunked result the offset of the piece's end
)

func journalKey(journal uint64) []byte {
	return binary.BigEndian.AppendUint64([]byte{table.PrefixJournal}, journal)
}

// journalsKey returns the key of the highest journal number.
func journalsKey() []byte { return []byte{table.PrefixJournal} }

func effectKey(journal uint64, kind byte, id string) []byte {
	return append(append(journalKey(journal), kind), id...)
}

// indexKey returns the effect's key in the index of open or of finished effects.
func (e *effectRecord) indexKey(journal uint64) []byte {
	if e.state.Finished() {
		return indexPos{e.since, e.sequence}.key(journal)
	}
	return binary.BigEndian.AppendUint64(append(journalKey(journal), journalOpen), e.sequence)
}

// endedKey returns a key prefix in the journal's index of finished effects. It covers the effects
// whose outcomes could first be included in the version with the number since.
func endedKey(journal, since uint64) []byte {
	return binary.BigEndian.AppendUint64(append(journalKey(journal), journalEnded), since)
}

func (c Journals) journal(journal uint64) (*journalRecord, error) {
	value, err := c.Get(journalKey(journal))
	if err != nil {
		return nil, err
	}
	j, err := table.Parse[journalRecord](value)
	if err != nil {
		return nil, table.Damaged("journal", err)
	}
	return j, nil
}

func (c Journals) effect(journal uint64, id string) (*effectRecord, error) {
	value, err := c.Get(effectKey(journal, journalEffect, id))
	if err != nil || value == nil {
		return nil, err
	}
	e, err := table.Parse[effectRecord](value)
	if err != nil {
		return nil, table.Damaged("effect "+id, err)
	}
	return e, nil
}

// indexed returns the effect for an ID that was found in one of the journal's indexes.
func (c Journals) indexed(journal uint64, id string) (*effectRecord, error) {
	e, err := c.effect(journal, id)
	if err == nil && e == nil {
		err = table.Damaged("effect "+id, table.ErrMalformed)
	}
	return e, err
}

// journalLink is one effect journal that an agent reads: its own, or an inherited one. The field
// below is an exclusive upper bound on the sequence numbers of the effects that the agent sees in
// that journal.
type journalLink struct {
	number uint64
	*journalRecord
	below uint64
	// at is the number of a version of the agent that owns this journal. The agent that reads the
	// journal has a state that descends from that version.
	at uint64
}

// links returns the effect journals that an agent reads at version at: its own journal first, and
// then those that it inherits from.
func (c Journals) links(journal, at uint64) (links []journalLink, err error) {
	below := uint64(math.MaxUint64)
	for journal != 0 {
		j, err := c.journal(journal)
		if err != nil {
			return nil, err
		}
		links = append(links, journalLink{journal, j, below, at})
		journal, below, at = j.parent, j.position, j.from
	}
	return links, nil
}

// find returns an effect as an agent sees it, and the index of its journal in links. The effect is
// nil if it was never begun.
func (c Journals) find(links []journalLink, id string) (e *effectRecord, depth int, err error) {
	for i, l := range links {
		e, err := c.effect(l.number, id)
		if err != nil || e != nil && e.sequence < l.below {
			return e, i, err
		}
	}
	return nil, 0, nil
}
