// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client/internal/watchdog"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// EffectOption adjusts one [Agent.Effect] or [Agent.BeginEffect].
type EffectOption interface{ applyEffect(o *effectOptions) }

type effectOptions struct {
	writeOptions
	description string
	input       hawser.Hash
	nonce       hawser.Nonce
}

type effectOption func(o *effectOptions)

func (f effectOption) applyEffect(o *effectOptions) { f(o) }

// EffectDescription says what the effect is, to people who look at the journal.
func EffectDescription(text string) EffectOption {
	return effectOption(func(o *effectOptions) { o.description = text })
}

// EffectInput says what the call is made with. The journal keeps its SHA-256, and
// refuses the id with hawser.ErrRequestMismatch when it comes with another input:
// a result that belongs to another call is then not taken for this one's.
func EffectInput(input []byte) EffectOption {
	return effectOption(func(o *effectOptions) { o.input = sha256.Sum256(input) })
}

// EffectNonce is for those who pass on the calls of others: [Agent.BeginEffect] with the same
// nonce is a repetition, and is told to run the effect if the first call was told so.
// [Agent.FinishEffect] and [Agent.FailEffect] with that nonce succeed after the claim has ended,
// unless the agent was claimed again.
func EffectNonce(nonce hawser.Nonce) EffectOption {
	return effectOption(func(o *effectOptions) { o.nonce = nonce })
}

// EffectDone records with a save that an effect has run, and its result: both
// are there or neither. The save is refused with hawser.ErrNotFound if nobody has
// begun it, and with hawser.ErrRequestMismatch if it ended otherwise. The results
// of one save may have hawser.MaxEffectResult bytes together.
func EffectDone(id string, result []byte) SaveOption {
	end := &hawserv1.EffectEnd{Id: id, Result: slices.Clone(result)}
	return saveOption(func(o *saveOptions) { o.effects = append(o.effects, end) })
}

// EffectFailed records with a save that an effect is known not to have happened.
func EffectFailed(id, reason string) SaveOption {
	end := &hawserv1.EffectEnd{Id: id, Failed: true, Reason: reason}
	return saveOption(func(o *saveOptions) { o.effects = append(o.effects, end) })
}

// notDoneError is an error of a call that is known not to have happened.
type notDoneError struct{ error }

func (n notDoneError) Unwrap() error { return n.error }

// NotDone marks the error of a function under [Agent.Effect] as one that is known
// to have changed nothing outside: the effect is then recorded as failed. Nil
// stays nil.
func NotDone(err error) error {
	if err == nil {
		return nil
	}
	return notDoneError{err}
}

// Effect runs a call to the world outside as an effect of the agent: what is
// begun under this id is run by one who is told so, and its result is recorded.
// Called again, by whomever and after whatever rollback, it returns the recorded
// result and runs nothing. Run gets the effect's key, which the other side is to
// recognise a second call by, for there may be one: see docs/effects.md for what
// is promised, and what is not.
//
// If an effect was begun and nobody knows whether it has run, policy decides:
// hawser.OnUnknownRetry runs it again, with the same key;
// hawser.OnUnknownAsk returns a *hawser.UnknownEffectError; hawser.OnUnknownSkip
// one that matches hawser.ErrEffectSkipped. One that failed is a
// *hawser.FailedEffectError.
//
// When run returns an error, the effect stays open, because nobody can tell
// whether it has happened, unless the error is marked by [NotDone].
//
// While the cluster is away, Effect tries to record the outcome for up to five
// minutes, even if ctx has ended; closing the client ends the wait. If it does not
// succeed, it returns the result with an error. The client then keeps the outcome
// in memory, and its next Effect with this id records the outcome and runs nothing.
//
// A result of more than hawser.MaxLongEffectResult bytes is returned, and the journal
// records only that the effect has happened. A journal also drops old results. For
// such an effect the error matches hawser.ErrEffectResultGone, unless this client
// still has the result in memory.
//
// In one client, calls for the same effect wait for each other.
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
	defer a.client.receipts.keep(name, r)
	o := effectOptionsOf(opts)
	e, may, err := r.begin(ctx, a, id, policy, o)
	switch {
	case errors.Is(err, hawser.ErrEffectResultGone) && r.stage == notKept:
		return slices.Clone(r.end.GetResult()), nil
	case err != nil:
		return nil, err
	case !may:
		return known(e, policy)
	}
	result, err := run(ctx, e.Key)
	if failed, ok := errors.AsType[notDoneError](err); ok {
		return nil, errors.Join(err, r.record(ctx, a, &hawserv1.EffectEnd{Id: id, Failed: true, Reason: reasonOf(failed.error)}, o))
	}
	if err != nil {
		return nil, err
	}
	if err := r.record(ctx, a, &hawserv1.EffectEnd{Id: id, Result: slices.Clone(result)}, o); err != nil {
		return result, fmt.Errorf("effect %q has run, and its result is not recorded: %w", id, err)
	}
	return result, nil
}

// known returns the result of an effect that is not run, or the error that says why.
func known(e hawser.Effect, policy hawser.EffectPolicy) ([]byte, error) {
	switch e.State {
	case hawser.EffectDone:
		return e.Result, nil
	case hawser.EffectFailed:
		return nil, &hawser.FailedEffectError{Effect: e}
	case hawser.EffectOpen, hawser.EffectRetry:
	}
	return nil, &hawser.UnknownEffectError{Effect: e, Skipped: policy == hawser.OnUnknownSkip}
}

// BeginEffect is the first half of [Agent.Effect], for those who record the end
// together with a save: see [EffectDone]. If it returns true the caller may run
// the effect, with its key, and nobody else was told so. Else the effect says what
// is known: its result, or that it is unknown. The error matches
// hawser.ErrEffectResultGone if the effect is done and the journal lacks its result.
func (a *Agent) BeginEffect(ctx context.Context, id string, policy hawser.EffectPolicy, opts ...EffectOption) (e hawser.Effect, run bool, err error) {
	if err := a.checkEffect(id); err != nil {
		return e, false, err
	}
	if e, run, err = a.beginEffect(ctx, id, policy, effectOptionsOf(opts)); run {
		watchdog.Track(ctx).Begun(a.id.String() + " " + id)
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
	cl.bytes, cl.queues = len(o.description), true // few answers bring a long result
	if a.position().head == 0 {
		cl.presumes.needs = []hawser.AgentID{a.id}
	}
	resp, err := hawserv1.NewEffectsClient(cl).BeginEffect(ctx, req)
	if err != nil {
		return e, false, err
	}
	if e = wire.EffectFromProto(resp.GetEffect()); e.ResultGone { // an upgraded cluster refuses by itself
		return hawser.Effect{}, false, hawser.EffectResultGoneError(a.id, id)
	}
	return e, resp.GetRun(), nil
}

// FinishEffect records that an effect has run, on its own. Repeating it is
// harmless. The result may have hawser.MaxEffectResult bytes, or with [EffectNonce]
// hawser.MaxLongEffectResult; a longer one is refused with hawser.ErrTooLarge. Record
// hawser.EffectResultNotKept in its place then.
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
	req := &hawserv1.FinishEffectRequest{Agent: wire.AgentToProto(a.id), End: end, Fence: a.fence(o.fence), Generation: a.client.generation.Load()}
	if o.nonce != (hawser.Nonce{}) {
		if req.Nonce = o.nonce[:]; len(end.GetResult()) > hawser.MaxEffectResult {
			return a.finishInPieces(ctx, req)
		}
	}
	if err := checkEnds(a.id, []*hawserv1.EffectEnd{end}); err != nil {
		return e, err
	}
	resp, err := hawserv1.NewEffectsClient(a.effectCall("finish effect", end.GetId())).FinishEffect(ctx, req)
	return wire.EffectFromProto(resp.GetEffect()), err
}

// effectPiece is the bytes of a long result that one call carries. Nodes that know no pieces
// refuse the first one, because it is longer than hawser.MaxEffectResult.
const effectPiece = 256 << 10

// finishInPieces sends a request with a long result.
func (a *Agent) finishInPieces(ctx context.Context, req *hawserv1.FinishEffectRequest) (e hawser.Effect, err error) {
	id, result := req.GetEnd().GetId(), req.GetEnd().GetResult()
	if len(result) > hawser.MaxLongEffectResult {
		return e, &hawser.Error{
			Code: hawser.CodeTooLarge, Op: "finish effect", Key: a.id.String() + " " + id,
			Msg: fmt.Sprintf("a result of %d bytes, the limit is %d; keep it elsewhere and record where", len(result), hawser.MaxLongEffectResult),
		}
	}
	digest := sha256.Sum256(result)
	for offset := 0; offset < len(result) && !e.State.Finished(); offset += effectPiece {
		piece := &hawserv1.FinishEffectRequest{
			Agent: req.GetAgent(), Fence: req.GetFence(), Generation: req.GetGeneration(), Nonce: req.GetNonce(),
			End:   &hawserv1.EffectEnd{Id: id, Result: result[offset:min(offset+effectPiece, len(result))]},
			Piece: &hawserv1.EffectPiece{Offset: uint64(offset), Size: uint64(len(result)), Sha256: digest[:]},
		}
		cl := a.effectCall("finish effect", id)
		cl.bytes = effectPiece
		resp, err := hawserv1.NewEffectsClient(cl).FinishEffect(ctx, piece)
		if err != nil {
			return hawser.Effect{}, err
		}
		e = wire.EffectFromProto(resp.GetEffect())
	}
	if !e.ResultGone {
		e.Result = result
	}
	return e, nil
}

// Resolution tells how an unknown effect has ended.
type Resolution struct {
	// State is hawser.EffectDone, hawser.EffectFailed, or hawser.EffectRetry: it
	// did not happen, and the next one that begins it runs it.
	State hawser.EffectState
	// Result is that of the call, if the effect is done.
	Result []byte
	// Reason says how it was found out; it is kept, and told in an event.
	Reason string
	// Force does it although the one that began it still owns the agent, and
	// may be running it.
	Force bool
}

// ResolveEffect records how an unknown effect ended. It needs no claim. It fails
// with hawser.ErrRefused if the effect is done and has its result, or if the instance
// that began it still owns the agent.
func (a *Agent) ResolveEffect(ctx context.Context, id string, r Resolution) (e hawser.Effect, err error) {
	if err := a.checkEffect(id); err != nil {
		return e, err
	}
	req := &hawserv1.ResolveEffectRequest{
		Agent: wire.AgentToProto(a.id), Id: id, State: hawserv1.EffectState(r.State), Result: r.Result, Reason: r.Reason, Force: r.Force,
	}
	resp, err := hawserv1.NewEffectsClient(a.effectCall("resolve effect", id)).ResolveEffect(ctx, req)
	return wire.EffectFromProto(resp.GetEffect()), err
}

// ForgetEffects removes from the journal what ended up to a version, and returns
// how many that were. Begun again, they are new: forget what no version that
// anybody goes back to will ask for. What is open, was rolled back, or is
// inherited by a fork stays. It needs no claim. A journal also makes room by itself.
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

// Effects lists the agent's effects in the order of their ids, without results.
// It pages as [Agent.Versions] does.
func (a *Agent) Effects(ctx context.Context, opts ...ListOption) iter.Seq2[hawser.Effect, error] {
	if a.err != nil {
		return failed[hawser.Effect](a.err)
	}
	o := listOptions(opts)
	return list(o, func(limit uint32, token string) ([]hawser.Effect, string, error) {
		req := &hawserv1.ListEffectsRequest{Agent: wire.AgentToProto(a.id), Limit: limit, PageToken: token, Read: o.proto()}
		resp, err := hawserv1.NewEffectsClient(a.client.read("effects", a.id.String(), o)).ListEffects(ctx, req)
		return convert(resp.GetEffects(), wire.EffectFromProto), resp.GetNextPageToken(), err
	})
}

// ShowEffect describes one effect, with its result. hawser.ErrNotFound means that
// nobody has begun it, or that it was forgotten.
func (a *Agent) ShowEffect(ctx context.Context, id string) (e hawser.Effect, err error) {
	if err := a.checkEffect(id); err != nil {
		return e, err
	}
	req := &hawserv1.ShowEffectRequest{Agent: wire.AgentToProto(a.id), Id: id}
	resp, err := hawserv1.NewEffectsClient(a.client.read("effect", a.id.String()+" "+id, readOptions{})).ShowEffect(ctx, req)
	return wire.EffectFromProto(resp.GetEffect()), err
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

// checkEnds refuses what no node would take, without a round trip.
func checkEnds(agent hawser.AgentID, ends []*hawserv1.EffectEnd) error {
	size := 0
	for _, end := range ends {
		if err := hawser.CheckEffectID(end.GetId()); err != nil {
			return err
		}
		size += len(end.GetResult()) + len(end.GetReason())
	}
	switch {
	case len(ends) > hawser.MaxEffectsPerSave:
		return &hawser.Error{
			Code: hawser.CodeInvalid, Op: "finish effects", Key: agent.String(), Msg: fmt.Sprintf("%d of them, the limit is %d", len(ends), hawser.MaxEffectsPerSave),
		}
	case size > hawser.MaxEffectResult:
		return &hawser.Error{
			Code: hawser.CodeTooLarge, Op: "finish effects", Key: agent.String(), Msg: fmt.Sprintf("results of %d bytes, the limit is %d", size, hawser.MaxEffectResult),
		}
	}
	return nil
}

func effectOptionsOf(opts []EffectOption) (o effectOptions) {
	for _, opt := range opts {
		opt.applyEffect(&o)
	}
	return o
}

// Effect is [Agent.Effect] under the claim. The context of run ends when the claim
// can no longer be counted on. A result that comes after that is still recorded,
// unless the agent was claimed again: then the effect is unknown to the new owner.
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

// BeginEffect is [Agent.BeginEffect] under the claim. It does not start once the
// claim can no longer be counted on.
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
