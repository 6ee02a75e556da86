// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package effect

import (
	"crypto/sha256"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/quota"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/snapshot"
)

// These limits are part of [table.Level7].
const (
	// maxArchived limits the effects of one command.
	maxArchived = 256
	// maxArchivedText limits the texts of one effect, in bytes.
	maxArchivedText = maxEffectResult + 8<<10
)

// SinceStart is the version from which an outcome counts as included if the agent's state has
// brought the outcome from another history.
const SinceStart = 1

// Archived is an effect from an archive. Most fields are as in [hawser.Effect].
type Archived struct {
	ID, Key, Description, Instance, Reason string

	State           hawser.EffectState
	Policy          hawser.EffectPolicy
	Input           hawser.Hash
	Attempts        uint32
	Begun, Finished int64
	Resolved        bool
	// Included is set if the restored state includes the outcome.
	Included bool
	Result   []byte
	// Piece is set if Result is a piece. The last piece adds the effect.
	Piece *Piece
}

// ArchivedOf converts an effect. It retains the result.
func ArchivedOf(e hawser.Effect, isIncluded bool) Archived {
	if e.ResultGone {
		e.Result = []byte(hawser.EffectResultNotKept)
	}
	return Archived{
		ID: e.ID, Key: e.Key, Description: e.Description, Instance: e.Instance, Reason: e.Reason,
		State: e.State, Policy: e.Policy, Input: e.Input, Attempts: e.Attempts,
		Begun: max(stamp(e.BegunAt), 0), Finished: max(stamp(e.FinishedAt), 0),
		Resolved: e.Resolved, Included: isIncluded, Result: e.Result,
	}
}

// Fields implements [table.Record].
func (e *Archived) Fields(f *table.Fields) {
	f.String(&e.ID, &e.Key, &e.Description, &e.Instance, &e.Reason)
	f.Byte((*byte)(&e.State))
	f.Byte((*byte)(&e.Policy))
	f.Raw(e.Input[:])
	f.Uint32(&e.Attempts)
	f.Int63(&e.Begun, &e.Finished)
	table.Flags(f, &e.Resolved, &e.Included)
	f.Bytes(&e.Result)
	if table.Some(f, &e.Piece) {
		f.Uint(&e.Piece.Offset, &e.Piece.Size)
		f.Raw(e.Piece.SHA256[:])
	}
}

func (e *Archived) textSize() int {
	return len(e.ID) + len(e.Key) + len(e.Description) + len(e.Instance) + len(e.Reason)
}

// ArchivedSize returns the size of the effects' texts and results.
func ArchivedSize(effects []Archived) (size int) {
	for i := range effects {
		size += effects[i].textSize() + len(effects[i].Result)
	}
	return size
}

// CheckArchived rejects malformed effects, and more effects than one command may have.
func CheckArchived(effects []Archived) error {
	const op = "restore journal"
	if len(effects) > maxArchived || len(effects) > 1 && ArchivedSize(effects) > maxPiece {
		return table.Invalid(op, "too many effects for one call")
	}
	for _, e := range effects {
		switch {
		case hawser.CheckEffectID(e.ID) != nil || len(e.Description) > maxEffectDescription || e.textSize() > maxArchivedText:
			return table.Invalid(op, "an effect has an invalid id, or a text that is too long")
		case e.State < hawser.EffectOpen || e.State > hawser.EffectRetry || !e.Policy.Valid() || e.Attempts > 1<<30:
			return table.Invalid(op, "an effect has an invalid state, policy or number of attempts")
		case len(e.Result) > maxPiece || len(e.Result) > 0 && e.State != hawser.EffectDone:
			return table.Invalid(op, "a result is too long, or its effect is not done")
		case e.Piece != nil && (len(effects) > 1 || !e.Piece.holds(e.Result)):
			return table.Invalid(op, "invalid piece of a result")
		}
	}
	return nil
}

// Includes reports whether a version of an archived journal's agent includes an outcome. since is
// as in [snapshot.Effect].
func Includes(item *snapshot.Journal, version, since uint64) bool {
	var j journalRecord
	for _, w := range item.Rewinds {
		j.rewinds = append(j.rewinds, rewind{w.Start, w.At, w.To})
	}
	return since != 0 && j.reflects(version, since)
}

// HasAll reports whether an agent's journal has the ids of all the effects.
func (c Journals) HasAll(a *table.Agent, effects []Archived) (bool, error) {
	f, err := c.of(a)
	if err != nil {
		return false, err
	}
	for i := range effects {
		if e, _, err := f.find(effects[i].ID); err != nil || e == nil {
			return false, err
		}
	}
	return true, nil
}

// Restore adds the effects that an agent's journal lacks: first those of the deleted agents, and then
// the archived effects, which must have passed [CheckArchived]. It advances the revision.
func (c Journals) Restore(a *table.Agent, deleted []Source, effects []Archived) (refusal, err error) {
	if refusal, err := c.CheckCopy("restore", a.ID, deleted, "undelete the agent first"); err != nil || refusal != nil {
		return refusal, err
	}
	f, err := c.of(a)
	if err != nil {
		return nil, err
	}
	if len(f.links) > 0 && len(effects) > 0 {
		if refusal, err := quota.CheckJournal(c.Tx, "restore", a, f.links[0].excess()); err != nil || refusal != nil {
			return refusal, err
		}
	}
	c.Revise()
	if err := f.copyAll(deleted); err != nil {
		return nil, err
	}
	for _, e := range effects {
		if refusal, err := f.restore(e); err != nil || refusal != nil {
			return refusal, err
		}
	}
	return nil, nil
}

// restore adds an archived effect, if it supersedes the journal's. It omits the version numbers and
// the epoch, which may belong to another history.
func (f *Effects) restore(e Archived) (refusal, err error) {
	now := f.c.State.Time
	unique := sha256.Sum256([]byte("restore " + e.Key)) // no caller's retry has this nonce
	rec := effectRecord{
		state: e.State, policy: e.Policy, nonce: hawser.Nonce(unique[:]), key: e.Key, description: e.Description, input: e.Input,
		attempts: e.Attempts, instance: e.Instance, head: f.a.Live, begun: min(e.Begun, now), reason: e.Reason, resolved: e.Resolved,
	}
	if known, _, err := f.find(e.ID); err != nil || !rec.supersedes(known) {
		return nil, err
	}
	if e.Piece != nil {
		j, err := f.own()
		if err != nil {
			return nil, err
		}
		f.c.putJournal(j.number, j.journalRecord)
		if e.Result, refusal, err = f.assemble(e.ID, e.Piece, e.Result); e.Result == nil {
			return refusal, err
		}
	}
	if e.State.Finished() {
		rec.finished = min(e.Finished, now)
		rec.digest = (&outcome{failed: e.State == hawser.EffectFailed, result: e.Result}).digest()
		rec.since = max(f.a.Head, SinceStart) + 1
		if f.a.Live == 0 && f.c.State.Level >= table.Level8 {
			rec.since = f.a.Head + 2 // the version after the restored one
		}
		if e.Included {
			rec.since = SinceStart
		}
	}
	return nil, f.insert(e.ID, rec, e.Result)
}
