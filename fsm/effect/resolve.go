// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package effect

import (
	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/audit"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/table"
)

// ResolveEffect manually records an effect's outcome, or allows the effect to run again. From
// [table.Level3] on it can also supply a result that was dropped.
type ResolveEffect struct {
	Agent hawser.AgentID
	ID    string
	// State is done, failed or retry.
	State  hawser.EffectState
	Result []byte
	Reason string
	// Force resolves the effect even if the instance that began it still owns the agent.
	Force      bool
	Generation uint64

	// The following fields were added in [table.Level10].

	// Attempt is the number of the attempt that the resolution concerns, or 0 for the current attempt.
	Attempt uint32
	// Nonce identifies the call, or is zero. It is ignored without Attempt.
	Nonce hawser.Nonce
}

// FieldLevel returns the level of the newest field that is set.
func (q *ResolveEffect) FieldLevel() uint32 {
	if q.Attempt != 0 || q.Nonce != (hawser.Nonce{}) {
		return table.Level10
	}
	return 0
}

// Fields implements [table.Record].
func (q *ResolveEffect) Fields(f *table.Fields) {
	f.Agent(&q.Agent)
	f.String(&q.ID)
	f.Byte((*byte)(&q.State))
	f.Bytes(&q.Result)
	f.String(&q.Reason)
	f.Bool(&q.Force)
	f.Uint(&q.Generation)
	if f.More(q.FieldLevel() != 0) {
		f.Uint32(&q.Attempt)
		f.Raw(q.Nonce[:])
		f.Check(q.FieldLevel() != 0)
	}
}

// Note implements [audit.Noted].
func (q *ResolveEffect) Note() *audit.Note {
	return &audit.Note{Action: "resolve effect", Subject: q.Agent, Detail: audit.WithReason(q.ID+" is "+q.State.String(), q.Reason)}
}

// Apply resolves an effect. It checks, in this order: fields, generation, that the effect was
// begun, its attempt, retry, that it is open, and that no instance may be running it.
func (q *ResolveEffect) Apply(tx *table.Tx) (table.Result, error) {
	c := Journals{claim.Claims{Tx: tx}}
	d := outcome{failed: q.State == hawser.EffectFailed, reason: q.Reason, result: q.Result, resolved: true}
	switch {
	case !table.ValidAgent(q.Agent) || !validEffect(q.ID):
		return c.Refuse(table.Invalid("resolve effect", "invalid agent name or effect id"))
	case q.State != hawser.EffectRetry && !q.State.Finished():
		return c.Refuse(table.Invalid("resolve effect", "the resolution must be done, failed or retry"))
	case q.State != hawser.EffectDone && len(q.Result) > 0 || len(q.Result) > maxEffectResult:
		return c.Refuse(table.Invalid("resolve effect", "the result is too long, or the effect is not resolved as done"))
	case q.Generation != 0 && q.Generation != c.State.Generation:
		return c.Refuse(table.WrongGeneration("resolve effect", q.Agent, q.Generation, c.State.Generation))
	}
	a, err := c.Agent(q.Agent)
	if err != nil {
		return table.Result{}, err
	}
	f, err := c.of(a)
	if err != nil {
		return table.Result{}, err
	}
	e, inherited, err := f.find(q.ID)
	if err != nil {
		return table.Result{}, err
	}
	switch {
	case e == nil:
		return c.Refuse(unknownEffect("resolve effect", q.Agent, q.ID))
	case q.wasExecuted(e):
		res, err := f.effectResult(q.ID)
		res.Repeated = true
		return res, err
	case q.Attempt != 0 && q.Attempt != e.attempts:
		return c.Refuse(effectError(hawser.CodeRefused, "resolve effect", q.Agent, q.ID,
			"the resolution is for attempt %d, but the effect's current attempt is %d; check the outcome of that attempt", q.Attempt, e.attempts))
	case e.state == hawser.EffectRetry && q.State == hawser.EffectRetry, e.state.Finished() && d.is(e) && q.State != hawser.EffectRetry:
		res, err := f.effectResult(q.ID)
		res.Repeated = true
		return res, err
	case e.isGone() && q.State == hawser.EffectDone && c.State.Level >= table.Level3:
	case e.state == hawser.EffectDone, e.state == hawser.EffectFailed && q.State == hawser.EffectDone:
		return c.Refuse(effectError(hawser.CodeRefused, "resolve effect", q.Agent, q.ID, "the effect is already %s; use a new id to make the call again", e.state))
	}
	if refusal, err := q.checkOwner(f, e, inherited); err != nil || refusal != nil {
		return c.RefuseOr(refusal, err)
	}
	c.Revise()
	if q.State == hawser.EffectRetry {
		next := *e
		next.state, next.reason, next.resolved = hawser.EffectRetry, q.Reason, true
		next.version, next.since, next.finished, next.digest = 0, 0, 0, hawser.Hash{}
		if q.Attempt != 0 {
			next.retriedBy = q.Nonce
		}
		err = f.put(q.ID, before(e, inherited), next, nil)
	} else {
		err = f.finish(q.ID, e, inherited, d)
	}
	if err != nil {
		return table.Result{}, err
	}
	f.event(hawser.EventEffectResolved, q.ID, 0, "", q.Reason, 0)
	return f.effectResult(q.ID)
}

// wasExecuted reports whether an earlier request of the same call has resolved the effect as retry. The
// next attempt may have begun since, or another call may have corrected the resolution.
func (q *ResolveEffect) wasExecuted(e *effectRecord) bool {
	isSameCall := q.Nonce != (hawser.Nonce{}) && q.Nonce == e.retriedBy
	return isSameCall && q.State == hawser.EffectRetry && q.Attempt != 0 && q.Attempt <= e.attempts
}

// checkOwner refuses to resolve an open effect while the instance that began it owns the agent: it
// may be running the effect.
func (q *ResolveEffect) checkOwner(f *Effects, e *effectRecord, inherited bool) (refusal, err error) {
	if q.Force || inherited || e.state != hawser.EffectOpen || e.epoch == 0 {
		return nil, nil
	}
	live, err := f.c.Owner(f.a)
	if err != nil {
		return nil, err
	}
	if live != nil && live.Number == e.epoch {
		return effectError(hawser.CodeRefused, "resolve effect", q.Agent, q.ID, "%q began the effect, still owns the agent, and may be running the effect; end its claim first, or use force", live.Instance), nil
	}
	return nil, nil
}
