// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client/internal/stepping"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// Save stores state as the agent's next version, and returns that version. By default, it is
// conditional on the head that the handle last restored or saved. Save does not retain state.
//
// A save without [Schema] keeps the schema of the head that the handle last restored or saved. A save
// without labels keeps the wake time, except under a [DueClaim]; Labels(nil) removes it. The version
// inherits no other labels.
//
// Errors:
//   - *hawser.ConflictError if the head has changed. The handle keeps its position; restore, then
//     decide what to save.
//   - hawser.ErrTooLarge if state exceeds hawser.MaxStateSize.
//   - hawser.ErrFenced if the agent requires a claim that the caller does not hold.
//   - hawser.ErrMessageGone if a message to consume was already consumed.
//   - hawser.ErrOverloaded if a recipient's inbox is full.
//   - hawser.ErrWrongGeneration after the cluster was restored from an archive.
//   - *hawser.UnknownOutcomeError if the save may have been executed. It also matches the context's
//     error. The package comment describes what the next Save does.
func (a *Agent) Save(ctx context.Context, state []byte, opts ...SaveOption) (hawser.Version, error) {
	var o saveOptions
	for _, opt := range opts {
		opt.applySave(&o)
	}
	if a.err != nil {
		return hawser.Version{}, a.err
	}
	asked := settlements(opts)
	for _, q := range asked {
		o.consume = q.addAnswers(o.consume)
	}
	if err := o.check(a, len(state)); err != nil {
		return hawser.Version{}, err
	}
	for _, end := range o.effects {
		stepping.EndEffect(ctx, a.id, end.GetId())
	}
	ctx, cancel := a.client.budget(ctx, len(state))
	defer cancel()
	out, req := a.outgoing(ctx, state, &o), a.saveRequest(&o)
	if err := o.checkHash(a.id, out); err != nil {
		return hawser.Version{}, err
	}
	if err := a.lock(ctx, "save"); err != nil {
		return hawser.Version{}, err
	}
	defer a.unlock()
	a.fetchBase(ctx, &o, out)
	for {
		v, err := a.write(ctx, hawser.RequestSave, &o.writeOptions, func(ctx context.Context, id hawser.RequestID, repeat bool) (hawser.Version, error) {
			a.setMetadata(req, &o) // an earlier save may have moved the handle by now
			return a.sendSave(ctx, out, req, id, repeat)
		})
		if err == nil {
			for _, q := range asked {
				q.closeSessions()
			}
		}
		if err == nil || !o.dropAnswers(a.id.Namespace, err) {
			return v, err
		}
		req.Emit = o.emissions(a.id.Namespace) // rebuild the list without the answers whose recipients no longer exist
	}
}

// check resolves the names of recipients, and validates the save locally to save a round trip.
func (o *saveOptions) check(a *Agent, size int) error {
	agent := a.id
	for i := range o.emit {
		if e := &o.emit[i]; !e.answers { // remove the namespace from recipient names; the recipient of an answer never has one
			e.agent = a.client.local(e.agent)
		}
	}
	for _, ref := range o.derivedFrom {
		if canonical, err := hawser.NewAgentID(ref.Agent.Namespace, ref.Agent.Name); err != nil || canonical != ref.Agent || ref.Number == 0 {
			return hawser.Errorf(hawser.CodeInvalid, "save", agent.String(), "derived from %q, which is not a valid version", ref)
		}
	}
	if _, err := wire.SaveTags(agent, o.tags); err != nil {
		return err
	}
	return cmp.Or(
		wire.CheckStateSize(agent, uint64(size)), //nolint:gosec // a length is never negative
		wire.CheckSave(agent, &hawserv1.SaveRequest{
			Labels: o.labels, ContentType: o.contentType, Schema: o.schema, DerivedFrom: convert(o.derivedFrom, wire.RefToProto), Consume: o.consume,
		}),
		wire.CheckEmissions("send", agent, o.emissions(agent.Namespace)),
		wire.CheckEffectEnds("finish effects", agent, o.effects),
		o.checkID(hawser.RequestSave, agent),
		o.checkQueue(agent),
	)
}

// checkHash returns an error if the state does not have the hash given to [ExpectSHA256].
func (o *saveOptions) checkHash(agent hawser.AgentID, out *outgoingState) error {
	if o.sha == (hawser.Hash{}) || o.sha == out.hash {
		return nil
	}
	return hawser.Errorf(hawser.CodeInvalid, "save", agent.String(), "the state has SHA-256 %s, expected %s", out.hash, o.sha)
}

// checkID returns an error if the request id belongs to another kind of request or another agent.
func (o *writeOptions) checkID(kind hawser.RequestKind, agent hawser.AgentID) error {
	if o.id == nil || o.id.Kind == kind && o.id.Agent == agent {
		return nil
	}
	return hawser.Errorf(hawser.CodeInvalid, kind.String(), agent.String(), "the request ID belongs to a %s of %q", o.id.Kind, o.id.Agent)
}

// saveRequest returns the request without its id, condition and content.
func (a *Agent) saveRequest(o *saveOptions) *hawserv1.SaveRequest {
	if !o.force {
		o.fence = a.fence(o.fence)
	}
	req := &hawserv1.SaveRequest{
		Agent:       wire.AgentToProto(a.id),
		Instance:    a.client.cfg.Instance,
		Tags:        o.tags,
		Restored:    o.restored,
		ContentType: o.contentType,
		DerivedFrom: convert(o.derivedFrom, wire.RefToProto),
		Fence:       o.fence,
		Force:       o.force,
		Consume:     o.consume,
		Emit:        o.emissions(a.id.Namespace),
		Effects:     o.effects,
	}
	a.setMetadata(req, o)
	return req
}

// sendState sends the outgoing state under the given request ID, and retries if necessary.
func (a *Agent) sendState(
	ctx context.Context, out *outgoingState, req *hawserv1.SaveRequest, id hawser.RequestID, repeat bool,
) (resp *hawserv1.SaveResponse, err error) {
	a.encode(ctx, out, id)
	req.Request, req.ExpectVersion, req.Sha256 = wire.RequestToProto(id, 0), id.Expect, out.hash[:]
	wire.SetClaimUse(ctx, req)
	wire.SetForgetting(ctx, req)
	req.IfMissing = wire.IfMissing(ctx)
	cl := a.client.request("save", id, repeat)
	cl.risk.needs, cl.throttled = mayCreate(id), true
	out.fill(cl, req)
	if out.delta != nil {
		cl.amend = func(err error) bool {
			if !errors.Is(err, hawser.ErrKeyframeNeeded) || !out.sendWhole() {
				return false
			}
			a.encode(ctx, out, id)
			out.fill(cl, req)
			return true
		}
	}
	err = cl.do(ctx, func(ctx context.Context) (*hawserv1.Header, error) {
		var err error
		if cl.shape == transfers {
			resp, err = sendParts(ctx, cl, req, out.state)
		} else {
			resp, err = hawserv1.NewStateClient(cl).Save(ctx, req)
		}
		return resp.GetHeader(), err
	})
	return resp, err
}

// sendSave saves the outgoing state under the given request ID, and returns the new version.
func (a *Agent) sendSave(ctx context.Context, out *outgoingState, req *hawserv1.SaveRequest, id hawser.RequestID, repeat bool) (hawser.Version, error) {
	resp, err := a.sendState(ctx, out, req, id, repeat)
	v := wire.VersionFromProto(resp.GetVersion())
	if err == nil {
		err = checkSaved(out, a.id, id, v)
	}
	if err != nil {
		a.recordPending(id, err)
		return hawser.Version{}, err
	}
	a.saved(ctx, out, v, resp.GetHeader(), resp.GetChain())
	return v, nil
}

// saved records a successful save. It moves the handle's position to the new version v, and caches
// the state that was sent.
func (a *Agent) saved(ctx context.Context, out *outgoingState, v hawser.Version, h *hawserv1.Header, chain *hawserv1.Chain) {
	generation := hawser.Generation(h.GetGeneration())
	a.adopt(ctx, v, generation)
	if !out.isShared {
		defer a.client.awaitCPU(ctx, len(out.state)).Leave()
	}
	a.client.cache.keep(versionMeta{
		agent: a.id, number: v.Number, generation: generation, sha: v.SHA256, chain: wire.ChainFromProto(chain), marks: out.marks, crc: out.crc,
		savedAt: time.Now(),
	}, out.state, out.isShared)
}

// checkSaved checks that the version in a node's response matches the state that was sent.
func checkSaved(out *outgoingState, agent hawser.AgentID, id hawser.RequestID, v hawser.Version) error {
	if v.Agent == agent && v.Number != 0 && v.SHA256 == out.hash {
		return nil
	}
	return &hawser.UnknownOutcomeError{RequestID: id, Err: hawser.Errorf(hawser.CodeCorrupt, "save", agent.String(),
		"the node returned version %d of %q with SHA-256 %s, but the client sent %s", v.Number, v.Agent, v.SHA256, out.hash)}
}

// maxPrecompressed is the size of the largest state that the client compresses before sending. Each
// attempt compresses a larger state while sending it, so that the state is never in memory twice.
const maxPrecompressed = 4 << 20

// outgoingState is a state that is being saved. It is hashed and encoded once for all attempts. Only the
// delta is recomputed, if the base changes.
type outgoingState struct {
	state []byte
	// isShared is set if state is never modified, so that the cache needs no copy.
	isShared bool
	hash     hawser.Hash
	marks    *marks
	crc      uint32
	// whole is set if a node asked for the full state.
	whole bool
	// keyframe is the compressed state. It is nil until it is needed, and for states that are
	// compressed while they are sent.
	keyframe *record.Content
	// delta is the delta against base, or nil if a delta is not worthwhile. base is zero if there is none.
	delta *record.Content
	base  versionMeta
	// patched holds a delta that the caller supplied, or is nil.
	patched *Patched
}

// outgoing hashes state and prepares it for a save.
func (a *Agent) outgoing(ctx context.Context, state []byte, o *saveOptions) *outgoingState {
	defer a.client.awaitCPU(ctx, len(state)).Leave()
	base := a.client.cache.acquire(a.id)
	defer a.client.cache.release(base)
	out := &outgoingState{state: state, isShared: o.sharesState, patched: o.patched}
	out.hash, out.crc, out.marks = digest(state, base)
	return out
}

// encode computes the delta or the compressed state that the request with this id sends.
func (a *Agent) encode(ctx context.Context, out *outgoingState, id hawser.RequestID) {
	defer a.client.awaitCPU(ctx, len(out.state)).Leave()
	out.choose(a.client.cache, id)
	if out.delta != nil {
		return
	}
	if out.keyframe == nil && len(out.state) <= maxPrecompressed {
		out.keyframe = new(record.EncodeKeyframe(out.state))
	}
	if out.base.number == 0 && len(out.state) >= minDeltaSize && a.client.cache.hasDropped(a.id) {
		a.warnOfSmallCache()
	}
}

// precedes reports whether v can be the base of a delta in the request with this id.
func (v versionMeta) precedes(id hawser.RequestID) bool {
	return v.generation == id.Generation && (id.Expect == nil || *id.Expect == v.number)
}

// choose decides whether the request with this id sends a delta or the full state. It uses a delta
// if the expected head is cached or was fetched, and the limits of the delta chain allow it.
func (o *outgoingState) choose(c *cache, id hawser.RequestID) {
	if o.whole {
		return
	}
	if !o.base.precedes(id) {
		o.base = versionMeta{}
		o.delta = nil
	}
	cached := c.acquire(id.Agent)
	defer c.release(cached)
	if cached != nil && cached.precedes(id) && o.base.before(cached.versionMeta) {
		o.diff(cached)
	}
}

// diff sets the base, and computes the delta against it if that is worthwhile.
func (o *outgoingState) diff(base *cachedState) {
	o.base = base.versionMeta
	o.delta = nil
	if base.chain.NeedsKeyframe(0) || record.Unrelated(base.state, o.state) {
		return
	}
	fits := func(delta record.Content) bool {
		return len(delta.Data) <= record.MaxDelta && !base.chain.NeedsKeyframe(int64(len(delta.Data)))
	}
	if delta, ok := o.patched.content(base.state, o.state); ok && fits(delta) {
		o.delta = new(delta)
	} else if delta, ok := record.EncodeDelta(base.state, o.state); ok && fits(delta) {
		o.delta = new(delta)
	}
}

// sendWhole makes later attempts send the full state instead of a delta. It returns false if the
// last attempt already sent the full state.
func (o *outgoingState) sendWhole() bool {
	changed := o.delta != nil
	o.whole, o.delta = true, nil
	return changed
}

// fill puts the state or its delta into req. It also records in cl the payload's size, and whether
// the payload must be streamed in parts.
func (o *outgoingState) fill(cl *call, req *hawserv1.SaveRequest) {
	req.Payload, req.StateSize, cl.shape = o.payload(), 0, unary
	if cl.fromCache = o.delta != nil; cl.fromCache {
		req.StateSize = uint64(len(o.state))
	}
	if cl.bytes = cmp.Or(len(req.GetPayload().GetData()), len(o.state)); cl.bytes > record.MaxInline {
		cl.shape = transfers
	}
}

// payload returns the payload that [Agent.encode] has prepared. If the payload has no data although the state is not
// empty, the caller must compress the state while sending it.
func (o *outgoingState) payload() *hawserv1.Payload {
	switch {
	case o.delta != nil:
		p := wire.ContentToProto(*o.delta)
		p.Base = wire.BaseToProto(o.base.number, o.base.sha)
		return p
	case o.keyframe == nil:
		return &hawserv1.Payload{Encoding: hawserv1.Encoding(record.PackEncoding(o.state)), Size: uint64(len(o.state))}
	}
	return wire.ContentToProto(*o.keyframe)
}
