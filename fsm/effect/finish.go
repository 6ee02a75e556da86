// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package effect

import (
	"fmt"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/table"
)

// FinishEffect records the outcome of an effect.
type FinishEffect struct {
	Agent      hawser.AgentID
	End        EffectEnd
	Fence      uint64
	Generation uint64

	// The following fields were added in [table.Level3].

	// Nonce is the nonce of the [BeginEffect] that allowed the caller to run the effect, or zero.
	// If it is set, the outcome is accepted even after the caller's claim has ended, unless the
	// agent was claimed again.
	Nonce hawser.Nonce
	// Piece is set if the effect's result is sent in several commands, and End.Result holds only
	// one piece of it.
	Piece *Piece
}

// FieldLevel returns the level of the newest field that is set.
func (q *FinishEffect) FieldLevel() uint32 {
	if q.Nonce != (hawser.Nonce{}) || q.Piece != nil {
		return table.Level3
	}
	return 0
}

// EffectEnd is the outcome of an effect.
type EffectEnd struct { //nolint:revive // releases use this name; see commands.txt in internal/testutil/compat/testdata
	ID string
	// Failed is set if the effect did not happen, and Reason explains why.
	Failed bool
	Reason string
	Result []byte
}

// Fields implements [table.Record].
func (q *FinishEffect) Fields(f *table.Fields) {
	f.Agent(&q.Agent)
	q.End.Fields(f)
	f.Uint(&q.Fence, &q.Generation)
	if f.More(q.FieldLevel() != 0) {
		f.Raw(q.Nonce[:])
		if table.Some(f, &q.Piece) {
			f.Uint(&q.Piece.Offset, &q.Piece.Size)
			f.Raw(q.Piece.SHA256[:])
		}
		f.Check(q.FieldLevel() != 0)
	}
}

// Traits implements fsm.Treated. The command is accepted even if the disks are full, because the
// effect has already run and losing its outcome would be worse.
func (q *FinishEffect) Traits() table.Traits {
	return table.Traits{Bytes: len(q.End.Result), Write: "effect"}
}

// Fields implements [table.Record].
func (e *EffectEnd) Fields(f *table.Fields) {
	f.String(&e.ID)
	f.Bool(&e.Failed)
	f.String(&e.Reason)
	f.Bytes(&e.Result)
}

// Apply records the outcome of an effect. It checks, in this order: fields, generation, that the
// effect was begun, retry, fence, and that it has no other outcome.
func (q *FinishEffect) Apply(tx *table.Tx) (table.Result, error) {
	c := Journals{claim.Claims{Tx: tx}}
	if refusal := q.check(c.State.Level); refusal != nil {
		return c.Refuse(refusal)
	}
	if q.Generation != 0 && q.Generation != c.State.Generation {
		return c.Refuse(table.WrongGeneration("finish effect", q.Agent, q.Generation, c.State.Generation))
	}
	a, err := c.Agent(q.Agent)
	if err != nil {
		return table.Result{}, err
	}
	of, err := c.of(a)
	if err != nil {
		return table.Result{}, err
	}
	e, inherited, err := of.find(q.End.ID)
	if err != nil {
		return table.Result{}, err
	}
	d := q.End.end(0)
	if q.Piece != nil {
		d.whole = q.Piece.SHA256
	}
	isStored, err := of.hasChunkedResult(q.End.ID, q.Piece)
	if err != nil {
		return table.Result{}, err
	}
	if isStored || (e != nil && c.repeats(d, e)) {
		res, err := of.effectResult(q.End.ID)
		res.Repeated = true
		return res, err
	}
	epoch, refusal, err := c.Authorise("finish effect", a, claim.Authority{Fence: q.Fence})
	switch {
	case err != nil:
		return table.Result{}, err
	case refusal != nil && !q.isLate(c, a, e):
		return c.Refuse(refusal)
	case e == nil:
		return c.Refuse(unknownEffect("finish effect", q.Agent, q.End.ID))
	case e.state.Finished():
		return c.Refuse(otherOutcomeError("finish effect", q.Agent, q.End.ID, e))
	}
	return q.record(of, e, inherited, d, epoch)
}

// check rejects a malformed command, which no correct node proposes.
func (q *FinishEffect) check(level uint32) error {
	if !table.ValidAgent(q.Agent) {
		return table.Invalid("finish effect", "invalid agent name")
	}
	end := q.End
	if q.Piece != nil {
		if !q.Piece.holds(end.Result) || end.Failed || q.Piece.Level() > level {
			return table.Invalid("finish effect", "invalid piece of a result")
		}
		end.Result = nil
	}
	return CheckEnds("finish effect", []EffectEnd{end})
}

// isLate reports whether the caller ran the effect under the agent's most recent claim, which may
// have ended. Ending a claim raises the epoch by one, so the caller's fence may match the current
// epoch or the previous epoch. The next grant raises the epoch again.
func (q *FinishEffect) isLate(c Journals, a *table.Agent, e *effectRecord) bool {
	if e == nil || q.Nonce == (hawser.Nonce{}) || q.Nonce != e.nonce || q.Fence == 0 {
		return false
	}
	return q.Fence == c.Token(a.Epoch) || a.Epoch > 0 && q.Fence == c.Token(a.Epoch-1)
}

// record finishes the effect, unless more pieces of its result are still to come.
func (q *FinishEffect) record(f *Effects, e *effectRecord, inherited bool, d outcome, epoch uint64) (table.Result, error) {
	if q.Piece != nil {
		whole, refusal, err := f.assemble(q.End.ID, q.Piece, d.result)
		if refusal != nil || err != nil {
			return f.c.RefuseOr(refusal, err)
		}
		if d.result = whole; whole == nil {
			return f.effectResult(q.End.ID)
		}
	}
	f.c.Revise()
	if err := f.finish(q.End.ID, e, inherited, d); err != nil {
		return table.Result{}, err
	}
	f.ended(q.End.ID, d, epoch)
	return f.effectResult(q.End.ID)
}

func (e *EffectEnd) end(version uint64) outcome {
	return outcome{failed: e.Failed, reason: e.Reason, result: e.Result, version: version}
}

// CheckEnds rejects malformed outcomes, which no correct node proposes.
func CheckEnds(op string, ends []EffectEnd) error {
	size := 0
	for i, e := range ends {
		switch {
		case !validEffect(e.ID):
			return table.Invalid(op, "invalid effect id")
		case e.Failed && len(e.Result) > 0 || !e.Failed && e.Reason != "":
			return table.Invalid(op, "a failed effect must have a reason and no result, and a successful effect must have no reason")
		}
		for _, other := range ends[:i] {
			if other.ID == e.ID {
				return table.Invalid(op, "the request finishes an effect twice")
			}
		}
		size += len(e.Result) + len(e.Reason)
	}
	switch {
	case len(ends) > maxEffectsPerSave:
		return table.Invalid(op, fmt.Sprintf("the request finishes %d effects, the limit is %d", len(ends), maxEffectsPerSave))
	case size > maxEffectResult:
		return hawser.Errorf(hawser.CodeTooLarge, op, "", "the results have %d bytes, the limit is %d", size, maxEffectResult)
	}
	return nil
}

// Ended reports whether the agent's journal already records the effect outcomes in ends, as it does
// if the save that carries them is a retry. Ended assumes that an effect missing from the journal
// was recorded and later removed.
func (c Journals) Ended(agent hawser.AgentID, ends []EffectEnd) (bool, error) {
	if len(ends) == 0 {
		return true, nil
	}
	a, err := c.Agent(agent)
	if err != nil {
		return false, err
	}
	f, err := c.of(a)
	if err != nil {
		return false, err
	}
	for i := range ends {
		e, _, err := f.find(ends[i].ID)
		if err != nil {
			return false, err
		}
		if d := ends[i].end(0); e != nil && !c.repeats(d, e) {
			return false, nil
		}
	}
	return true, nil
}

// Ending validates the effect outcomes that a save carries. It returns the agent's effects, or nil
// if the save has no outcomes. It rejects an outcome if the effect was never begun or already has a
// different outcome.
func (c Journals) Ending(a *table.Agent, ends []EffectEnd) (f *Effects, refusal, err error) {
	if len(ends) == 0 {
		return nil, nil, nil
	}
	if f, err = c.of(a); err != nil {
		return nil, nil, err
	}
	refusal, err = f.check(ends)
	return f, refusal, err
}

func (f *Effects) check(ends []EffectEnd) (refusal, err error) {
	for i := range ends {
		e, _, err := f.find(ends[i].ID)
		if err != nil {
			return nil, err
		}
		d := ends[i].end(0)
		if e == nil {
			return unknownEffect("save", f.a.ID, ends[i].ID), nil
		}
		if e.state.Finished() && !f.c.repeats(d, e) {
			return otherOutcomeError("save", f.a.ID, ends[i].ID, e), nil
		}
	}
	return nil, nil
}

// Saved records the effect outcomes that a save carries. version is the version that the save
// creates. An effect that finished earlier is updated only if no version includes its outcome yet.
func (f *Effects) Saved(ends []EffectEnd, version uint64) error {
	for i := range ends {
		e, depth, err := f.c.find(f.links, ends[i].ID)
		if err != nil {
			return err
		}
		d := ends[i].end(version)
		if again := e.state.Finished(); again {
			if l := f.links[depth]; l.reflects(l.at, e.since) {
				continue
			}
			d.resolved, d.reason = e.resolved, e.reason
			if e.isGone() {
				d.result = []byte(hawser.EffectResultNotKept)
			}
		} else {
			f.ended(ends[i].ID, d, f.a.WriteEpoch)
		}
		if err := f.finish(ends[i].ID, e, depth > 0, d); err != nil {
			return err
		}
	}
	return nil
}
