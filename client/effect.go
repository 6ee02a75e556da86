// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client/internal/stepping"
	"github.com/hawserdb/hawser/client/internal/watchdog"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// EffectOption is an option of [Agent.Effect] and [Agent.BeginEffect].
type EffectOption interface{ applyEffect(o *effectOptions) }

type effectOptions struct {
	writeOptions
	description string
	input       hawser.Hash
	nonce       hawser.Nonce
}

type effectOption func(o *effectOptions)

func (f effectOption) applyEffect(o *effectOptions) { f(o) }

// EffectDescription sets a human-readable description, which is shown in the journal.
func EffectDescription(text string) EffectOption {
	return effectOption(func(o *effectOptions) { o.description = text })
}

// EffectInput declares the input of the call. The journal stores its SHA-256. Reusing the effect id
// with a different input fails with hawser.ErrRequestMismatch, so that the result of a different
// call is never returned.
func EffectInput(input []byte) EffectOption {
	return effectOption(func(o *effectOptions) { o.input = sha256.Sum256(input) })
}

// EffectNonce identifies a call by a nonce that the caller chose. It is meant for proxies that
// forward the calls of other processes. A second [Agent.BeginEffect] with the same nonce counts as
// a retry, and may run the effect if the first call was allowed to. [Agent.FinishEffect] and
// [Agent.FailEffect] with that nonce succeed even after the claim has ended, unless the agent was
// claimed again.
func EffectNonce(nonce hawser.Nonce) EffectOption {
	return effectOption(func(o *effectOptions) { o.nonce = nonce })
}

// EffectDone records an effect's success and result atomically with a save. The save fails with
// hawser.ErrNotFound if the effect was never begun, and with hawser.ErrRequestMismatch if it has a
// different outcome. The results in one save are limited to hawser.MaxEffectResult bytes in total.
func EffectDone(id string, result []byte) SaveOption {
	end := &hawserv1.EffectEnd{Id: id, Result: slices.Clone(result)}
	return saveOption(func(o *saveOptions) { o.effects = append(o.effects, end) })
}

// EffectFailed records with a save that an effect is known not to have happened.
func EffectFailed(id, reason string) SaveOption {
	end := &hawserv1.EffectEnd{Id: id, Failed: true, Reason: reason}
	return saveOption(func(o *saveOptions) { o.effects = append(o.effects, end) })
}

// notDoneError wraps the error of a call that is known not to have happened.
type notDoneError struct{ error }

func (n notDoneError) Unwrap() error { return n.error }

// NotDone wraps an error from the run function of [Agent.Effect], to declare that the call had no
// external effect. The effect is then recorded as failed. NotDone returns nil if err is nil.
func NotDone(err error) error {
	if err == nil {
		return nil
	}
	return notDoneError{err}
}

// Effect calls run as an effect of the agent, and records its result in the agent's journal under
// id. A later call with the same id returns the recorded result without calling run, even from
// another process or after a rollback. The run function receives an idempotency key. Pass it to the
// external system, because a second call is still possible; see docs/effects.md for the exact
// guarantees.
//
// If the effect was begun earlier and its outcome is unknown, policy decides:
//   - hawser.OnUnknownRetry calls run again with the same key.
//   - hawser.OnUnknownAsk returns a *hawser.UnknownEffectError.
//   - hawser.OnUnknownSkip returns an error that matches hawser.ErrEffectSkipped.
//
// If the effect is recorded as failed, Effect returns a *hawser.FailedEffectError. If run returns
// an error, the effect stays open because it may have happened, unless the error is wrapped with
// [NotDone].
//
// While the cluster is unavailable, Effect tries to record the outcome for up to five minutes, even
// if ctx has ended; closing the client ends the wait. If that fails, Effect returns the result
// together with an error. The client then keeps the outcome in memory, and its next Effect with
// this id records the outcome without calling run.
//
// If a result exceeds hawser.MaxLongEffectResult bytes, the journal records only that the effect has
// happened. Effect returns that result once, with an error that matches hawser.ErrTooLarge and
// hawser.ErrEffectResultGone. Later calls fail with hawser.ErrEffectResultGone, as they do after the
// journal has evicted an old result.
//
// Within one client, calls for the same effect run one at a time.
func (a *Agent) Effect(
	ctx context.Context, id string, policy hawser.EffectPolicy, run func(ctx context.Context, key string) ([]byte, error), opts ...EffectOption,
) ([]byte, error) {
	defer watchdog.Track(ctx).Running()()
	name := a.id.String() + " " + id
	leave, err := a.client.effects.enter(ctx, name)
	if err != nil {
		return nil, notStarted("effect", name, err)
	}
	defer leave()
	if err := a.checkEffect(id); err != nil {
		return nil, err
	}
	r := a.client.receipts.take(name)
	defer a.client.receipts.put(name, r)
	o := effectOptionsOf(opts)
	e, may, err := r.begin(ctx, a, id, policy, o)
	switch {
	case err != nil:
		return nil, err
	case !may:
		return recordedResult(e, policy)
	}
	result, err := a.runEffect(ctx, e, run)
	if failed, ok := errors.AsType[notDoneError](err); ok {
		return nil, errors.Join(err, r.record(ctx, a, &hawserv1.EffectEnd{Id: id, Failed: true, Reason: reasonOf(failed.error)}, o))
	}
	if err != nil {
		return nil, err
	}
	if err := r.record(ctx, a, &hawserv1.EffectEnd{Id: id, Result: slices.Clone(result)}, o); err != nil {
		return result, fmt.Errorf("effect %q ran, but its result was not recorded: %w", id, err)
	}
	return result, nil
}

// runEffect calls the function of an effect. Within a step, the function's transactions belong to the effect.
func (a *Agent) runEffect(ctx context.Context, e hawser.Effect, run func(ctx context.Context, key string) ([]byte, error)) ([]byte, error) {
	ctx, leave := stepping.EnterEffect(ctx, a.id, e.ID)
	defer leave()
	return run(ctx, e.Key)
}

// recordedResult returns the recorded result of an effect that must not run, or an error that describes its
// state.
func recordedResult(e hawser.Effect, policy hawser.EffectPolicy) ([]byte, error) {
	switch e.State {
	case hawser.EffectDone:
		return e.Result, nil
	case hawser.EffectFailed:
		return nil, &hawser.FailedEffectError{Effect: e}
	case hawser.EffectOpen, hawser.EffectRetry:
	}
	return nil, &hawser.UnknownEffectError{Effect: e, Skipped: policy == hawser.OnUnknownSkip}
}

// BeginEffect is the first half of [Agent.Effect], for callers that record the outcome with a save;
// see [EffectDone]. If run is true, this caller alone is allowed to run the effect, with the key in
// e. Otherwise e holds the recorded outcome, or shows that the outcome is unknown. The error
// matches hawser.ErrEffectResultGone if the effect is done and the journal lacks its result.
func (a *Agent) BeginEffect(ctx context.Context, id string, policy hawser.EffectPolicy, opts ...EffectOption) (e hawser.Effect, run bool, err error) {
	if err := a.checkEffect(id); err != nil {
		return e, false, err
	}
	if e, run, err = a.beginEffect(ctx, id, policy, effectOptionsOf(opts)); run {
		watchdog.Track(ctx).Begun(a.id.String() + " " + id)
		stepping.BeginEffect(ctx, a.id, id)
	}
	return e, run, err
}

func (a *Agent) beginEffect(ctx context.Context, id string, policy hawser.EffectPolicy, o effectOptions) (e hawser.Effect, run bool, err error) {
	nonce := o.nonce
	if nonce == (hawser.Nonce{}) {
		nonce = hawser.NewNonce()
	}
	req := &hawserv1.BeginEffectRequest{
		Agent: wire.AgentToProto(a.id), Id: id, Nonce: nonce[:], Policy: hawserv1.EffectPolicy(policy), Description: o.description,
		Instance: a.client.cfg.Instance, Fence: a.fence(o.fence), Generation: a.client.generation.Load(),
	}
	if o.input != (hawser.Hash{}) {
		req.Input = o.input[:]
	}
	cl := a.effectCall("begin effect", id)
	cl.bytes, cl.throttled = len(o.description), true // count only the size of the request, because few responses carry a large result
	if a.position().head == 0 {
		cl.risk.needs = []hawser.AgentID{a.id}
	}
	resp, err := hawserv1.NewEffectsClient(cl).BeginEffect(ctx, req)
	if err != nil {
		return e, false, err
	}
	e = wire.EffectFromProto(resp.GetEffect())
	if resp.GetEffect().GetResultInPieces() {
		e, err = a.readResult(ctx, e)
	}
	if err == nil && e.ResultGone {
		return hawser.Effect{}, false, hawser.EffectResultGoneError(a.id, id)
	}
	return e, resp.GetRun(), err
}

// FinishEffect records an effect's success and result without a save. It is idempotent. The result
// is limited to hawser.MaxEffectResult bytes, or to hawser.MaxLongEffectResult with [EffectNonce].
// A larger result fails with hawser.ErrTooLarge; record hawser.EffectResultNotKept instead.
func (a *Agent) FinishEffect(ctx context.Context, id string, result []byte, opts ...EffectOption) (hawser.Effect, error) {
	return a.finishEffect(ctx, &hawserv1.EffectEnd{Id: id, Result: result}, effectOptionsOf(opts))
}

// FailEffect records that an effect is known not to have happened.
func (a *Agent) FailEffect(ctx context.Context, id, reason string, opts ...EffectOption) (hawser.Effect, error) {
	return a.finishEffect(ctx, &hawserv1.EffectEnd{Id: id, Failed: true, Reason: reason}, effectOptionsOf(opts))
}

func (a *Agent) finishEffect(ctx context.Context, end *hawserv1.EffectEnd, o effectOptions) (e hawser.Effect, err error) {
	if err := a.checkEffect(end.GetId()); err != nil {
		return e, err
	}
	defer watchdog.Track(ctx).Finished(a.id.String() + " " + end.GetId())
	stepping.EndEffect(ctx, a.id, end.GetId())
	req := &hawserv1.FinishEffectRequest{Agent: wire.AgentToProto(a.id), End: end, Fence: a.fence(o.fence), Generation: a.client.generation.Load()}
	if o.nonce != (hawser.Nonce{}) {
		if req.Nonce = o.nonce[:]; len(end.GetResult()) > hawser.MaxEffectResult {
			return a.finishInPieces(ctx, req)
		}
	}
	if err := wire.CheckEffectEnds("finish effects", a.id, []*hawserv1.EffectEnd{end}); err != nil {
		return e, err
	}
	resp, err := hawserv1.NewEffectsClient(a.effectCall("finish effect", end.GetId())).FinishEffect(ctx, req)
	return wire.EffectFromProto(resp.GetEffect()), err
}

// Resolution is the manually determined outcome of an effect.
type Resolution struct {
	// State is hawser.EffectDone, hawser.EffectFailed or hawser.EffectRetry. EffectRetry means that
	// the effect did not happen, and that the next caller that begins it should run it.
	State hawser.EffectState
	// Result is the call's result, if the effect is done.
	Result []byte
	// Reason describes how the outcome was determined. It is stored, and included in an event.
	Reason string
	// Force resolves the effect even if the instance that began it still owns the agent and may be
	// running it.
	Force bool
	// Attempt is the attempt whose outcome was determined, as in hawser.Effect.Attempts. If it is 0,
	// [Agent.ResolveEffect] first reads the current attempt.
	Attempt uint32
	// Nonce identifies the call, like [EffectNonce]. It is meant for proxies. If it is zero, a random
	// nonce is used.
	Nonce hawser.Nonce
}

// ResolveEffect records the outcome of an effect whose outcome was unknown. It needs no claim. It
// fails with hawser.ErrRefused if the effect is done and has its result, or if the instance that
// began it still owns the agent.
//
// A resolution concerns one attempt; see [Resolution.Attempt]. It fails with hawser.ErrRefused if
// another attempt has begun, so a late request cannot resolve that attempt.
//
//nolint:contextcheck // the budget derives from ctx
func (a *Agent) ResolveEffect(ctx context.Context, id string, r Resolution) (hawser.Effect, error) {
	if err := a.checkEffect(id); err != nil {
		return hawser.Effect{}, err
	}
	budget, release := budgetOf(ctx, a.client.timeout(0))
	defer release()
	if r.Attempt == 0 {
		current, err := a.showEffectFrom(budget, id, 0)
		if err != nil {
			return hawser.Effect{}, err
		}
		r.Attempt = current.Attempts
	}
	nonce := cmp.Or(r.Nonce, hawser.NewNonce())
	req := &hawserv1.ResolveEffectRequest{
		Agent: wire.AgentToProto(a.id), Id: id, State: hawserv1.EffectState(r.State), Result: r.Result, Reason: r.Reason, Force: r.Force,
		Attempt: r.Attempt, Nonce: nonce[:],
	}
	resp, err := hawserv1.NewEffectsClient(a.effectCall("resolve effect", id)).ResolveEffect(budget, req)
	if unknown, ok := errors.AsType[*hawser.Error](err); ok && unknown.Code == hawser.CodeOutcomeUnknown {
		// The usual advice is to retry, but a new call could resolve the next attempt.
		unknown.Msg = fmt.Sprintf("the call may have been executed; retry it only while the effect is in attempt %d", r.Attempt)
	}
	return wire.EffectFromProto(resp.GetEffect()), err
}

// ForgetEffects removes the effects that finished at or before version from the journal, and
// returns their number. A forgotten effect runs again if it is begun again, so forget only effects
// that no rollback target will need. Effects that are open, were rolled back, or are inherited by a
// fork are kept. ForgetEffects needs no claim. A journal also evicts effects automatically.
func (a *Agent) ForgetEffects(ctx context.Context, version uint64, opts ...EffectOption) (forgotten uint64, err error) {
	if a.err != nil {
		return 0, a.err
	}
	if err := checkNumber("forget effects", a.id, version); err != nil {
		return 0, err
	}
	req := &hawserv1.ForgetEffectsRequest{Agent: wire.AgentToProto(a.id), Version: version, Fence: a.fence(effectOptionsOf(opts).fence), Generation: a.client.generation.Load()}
	for more := true; more; {
		resp, err := hawserv1.NewEffectsClient(a.effectCall("forget effects", "")).ForgetEffects(ctx, req)
		if err != nil {
			return forgotten, err
		}
		forgotten, more = forgotten+resp.GetForgotten(), resp.GetMore()
	}
	return forgotten, nil
}

// Effects lists the agent's effects by id, without results. It pages like [Agent.Versions].
func (a *Agent) Effects(ctx context.Context, opts ...ListOption) iter.Seq2[hawser.Effect, error] {
	if a.err != nil {
		return errorSeq[hawser.Effect](a.err)
	}
	o := listOptions(opts)
	return list(o, func(limit uint32, token string) ([]hawser.Effect, string, error) {
		req := &hawserv1.ListEffectsRequest{Agent: wire.AgentToProto(a.id), Limit: limit, PageToken: token, Read: o.proto()}
		resp, err := hawserv1.NewEffectsClient(a.client.read("effects", a.id.String(), o)).ListEffects(ctx, req)
		return convert(resp.GetEffects(), wire.EffectFromProto), resp.GetNextPageToken(), err
	})
}

// ShowEffect returns one effect with its result. The error matches hawser.ErrNotFound if the effect
// was never begun or was forgotten.
func (a *Agent) ShowEffect(ctx context.Context, id string) (e hawser.Effect, err error) {
	if err := a.checkEffect(id); err != nil {
		return e, err
	}
	if e, err = a.showEffectFrom(ctx, id, 0); err != nil {
		return e, err
	}
	return a.readResult(ctx, e)
}

func (a *Agent) effectCall(op, id string) *call {
	key := a.id.String()
	if id != "" {
		key += " " + id
	}
	cl := a.client.change(op, key)
	cl.bytes = hawser.MaxEffectResult
	return cl
}

func (a *Agent) checkEffect(id string) error {
	if a.err != nil {
		return a.err
	}
	return hawser.CheckEffectID(id)
}

func effectOptionsOf(opts []EffectOption) (o effectOptions) {
	for _, opt := range opts {
		opt.applyEffect(&o)
	}
	return o
}

// Effect is [Agent.Effect] under the claim. The context of run is canceled when the claim is lost.
// A result that arrives later is still recorded, unless the agent was claimed again; in that case
// the new owner sees an unknown outcome.
func (c *Claim) Effect(
	ctx context.Context, id string, policy hawser.EffectPolicy, run func(ctx context.Context, key string) ([]byte, error), opts ...EffectOption,
) (result []byte, err error) {
	opts = append(slices.Clip(opts), WithFence(c.grant.GetToken()))
	doErr := c.Do(ctx, func(ctx context.Context) error {
		result, err = c.agent.Effect(ctx, id, policy, run, opts...)
		return err
	})
	return result, doErr
}

// BeginEffect is [Agent.BeginEffect] under the claim. It sends nothing once the claim is lost.
func (c *Claim) BeginEffect(ctx context.Context, id string, policy hawser.EffectPolicy, opts ...EffectOption) (hawser.Effect, bool, error) {
	if err := c.check(); err != nil {
		return hawser.Effect{}, false, err
	}
	return c.agent.BeginEffect(ctx, id, policy, append(slices.Clip(opts), WithFence(c.grant.GetToken()))...)
}

// FinishEffect is [Agent.FinishEffect] under the claim.
func (c *Claim) FinishEffect(ctx context.Context, id string, result []byte) (hawser.Effect, error) {
	if err := c.check(); err != nil {
		return hawser.Effect{}, err
	}
	return c.agent.FinishEffect(ctx, id, result, WithFence(c.grant.GetToken()))
}

// FailEffect is [Agent.FailEffect] under the claim.
func (c *Claim) FailEffect(ctx context.Context, id, reason string) (hawser.Effect, error) {
	if err := c.check(); err != nil {
		return hawser.Effect{}, err
	}
	return c.agent.FailEffect(ctx, id, reason, WithFence(c.grant.GetToken()))
}

// ForgetEffects is [Agent.ForgetEffects] under the claim.
func (c *Claim) ForgetEffects(ctx context.Context, version uint64) (uint64, error) {
	if err := c.check(); err != nil {
		return 0, err
	}
	return c.agent.ForgetEffects(ctx, version, WithFence(c.grant.GetToken()))
}
