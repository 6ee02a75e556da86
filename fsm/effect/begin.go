// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package effect

import (
	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/table"
)

// BeginEffect is the command that asks whether the caller may run an effect. Result.Begun is set if
// the caller may run it. Result.Effect describes the effect.
type BeginEffect struct {
	Agent hawser.AgentID
	ID    string
	// Nonce distinguishes a retry of this call from a different call.
	Nonce  hawser.Nonce
	Policy hawser.EffectPolicy
	// Description and Input are as in [hawser.Effect].
	Description string
	Input       hawser.Hash
	Instance    string
	// Fence is the fencing token of the caller's claim, or 0 if the caller has no claim.
	Fence      uint64
	Generation uint64
}

// Fields implements [table.Record].
func (b *BeginEffect) Fields(f *table.Fields) {
	f.Agent(&b.Agent)
	f.String(&b.ID)
	f.Raw(b.Nonce[:])
	f.Byte((*byte)(&b.Policy))
	f.Raw(b.Input[:])
	f.String(&b.Description, &b.Instance)
	f.Uint(&b.Fence, &b.Generation)
}

// Traits implements fsm.Treated.
func (b *BeginEffect) Traits() table.Traits {
	return table.Traits{
		Bytes: len(b.ID) + len(b.Description), Grows: true, Write: "effect", Instance: b.Instance, New: table.NewName{Op: "begin effect", ID: b.Agent},
	}
}

// Apply allows the caller to run an effect, or reports the effect's state. It checks, in this
// order: fields, generation, fence, the agent, that the effect was not begun with a different
// input, and limits. Unlike other commands, it checks the fence before it checks for a retry,
// because the response allows the caller to act, and an instance that lost its claim must not act.
func (b *BeginEffect) Apply(tx *table.Tx) (table.Result, error) {
	c := Journals{claim.Claims{Tx: tx}}
	switch {
	case !table.ValidAgent(b.Agent) || !validEffect(b.ID):
		return c.Refuse(table.Invalid("begin effect", "invalid agent name or effect id"))
	case !b.Policy.Valid() || len(b.Description) > maxEffectDescription:
		return c.Refuse(table.Invalid("begin effect", "unknown policy, or the description is too long"))
	}
	f, epoch, refusal, err := c.authorized("begin effect", b.Agent, claim.Authority{Fence: b.Fence}, b.Generation)
	if err != nil || refusal != nil {
		return c.RefuseOr(refusal, err)
	}
	if f.a.Live == 0 && !f.a.Busy {
		return c.Refuse(table.NotFound("begin effect", b.Agent, "there is no such agent; save its first state, or claim it"))
	}
	e, inherited, err := f.find(b.ID)
	if err != nil {
		return table.Result{}, err
	}
	none := hawser.Hash{}
	switch {
	case e == nil:
		if refusal, err := f.trim(b.ID); refusal != nil || err != nil {
			return c.RefuseOr(refusal, err)
		}
		e = &effectRecord{key: c.effectKeyOf(b.Agent, b.ID)}
		return b.run(f, nil, e, epoch)
	case b.Input != none && e.input != none && b.Input != e.input:
		return c.Refuse(effectError(hawser.CodeRequestMismatch, "begin effect", b.Agent, b.ID, "the effect was begun with a different input; use a new id for a different call"))
	case e.state == hawser.EffectOpen && e.nonce == b.Nonce:
		res, err := f.effectResult(b.ID)
		res.Begun, res.Repeated = true, true
		return res, err
	case e.state == hawser.EffectRetry, e.state == hawser.EffectOpen && b.Policy == hawser.OnUnknownRetry:
		return b.run(f, before(e, inherited), e, epoch)
	case e.isGone(): // the result was dropped; reject at every feature level, or old clients would accept an empty result (replicas stay identical, because this case never changes the state)
		return c.Refuse(hawser.EffectResultGoneError(b.Agent, b.ID))
	}
	return f.effectResult(b.ID)
}

// run records a new attempt of the effect, and returns a result that allows the caller to run the
// effect.
func (b *BeginEffect) run(f *Effects, before, e *effectRecord, epoch uint64) (table.Result, error) {
	c := f.c
	c.Revise()
	next := *e
	next.state, next.policy, next.nonce = hawser.EffectOpen, b.Policy, b.Nonce
	next.attempts++
	next.instance, next.epoch, next.head, next.begun = b.Instance, epoch, f.a.Live, c.State.Time
	next.reason, next.resolved = "", false
	if b.Description != "" {
		next.description = b.Description
	}
	if b.Input != (hawser.Hash{}) {
		next.input = b.Input
	}
	if err := f.put(b.ID, before, next, nil); err != nil {
		return table.Result{}, err
	}
	f.event(hawser.EventEffectBegun, b.ID, 0, b.Instance, "", epoch)
	res, err := f.effectResult(b.ID)
	res.Begun = true
	return res, err
}
