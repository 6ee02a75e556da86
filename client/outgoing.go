// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"cmp"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// maxPrecompressed is the size of the largest state that is compressed before it is sent. A larger state
// is compressed while it is sent, again in each attempt, so that it is never in memory twice.
const maxPrecompressed = 4 << 20

// outgoingState is a state that is being saved. It is hashed and encoded once for all attempts. Only the
// delta is recomputed, if the base changes.
type outgoingState struct {
	state []byte
	hash  hawser.Hash
	marks *marks
	crc   uint32
	// whole is set if a node asked for the full state.
	whole bool
	// keyframe is the compressed state. It is nil until it is needed, and for states that are
	// compressed while they are sent.
	keyframe *record.Content
	// delta is the delta against base, or nil if a delta is not worthwhile.
	delta *record.Content
	base  versionMeta
}

// outgoing hashes state and prepares it for a save.
func (a *Agent) outgoing(state []byte) *outgoingState {
	base := a.client.cache.acquire(a.id)
	defer a.client.cache.release(base)
	o := &outgoingState{state: state}
	o.hash, o.crc, o.marks = digest(state, base)
	return o
}

// choose decides whether the request with this id sends a delta or the full state. It uses a delta
// if the expected head is cached and the limits of the delta chain allow it.
func (o *outgoingState) choose(c *cache, id hawser.RequestID) {
	base := c.acquire(id.Agent)
	defer c.release(base)
	if o.whole || base == nil || base.generation != id.Generation || id.Expect != nil && *id.Expect != base.number {
		o.delta = nil
		return
	}
	if o.base == base.versionMeta {
		return
	}
	o.base, o.delta = base.versionMeta, nil
	if base.chain.NeedsKeyframe(0) || record.Unrelated(base.state, o.state) {
		return
	}
	delta, ok := record.EncodeDelta(base.state, o.state)
	if ok && len(delta.Data) <= record.MaxDelta && !base.chain.NeedsKeyframe(int64(len(delta.Data))) {
		o.delta = new(delta)
	}
}

// sendWhole makes later attempts send the full state. It returns false if the last attempt already
// did.
func (o *outgoingState) sendWhole() bool {
	changed := o.delta != nil
	o.whole, o.delta = true, nil
	return changed
}

// fill puts the state into req, and sets the call's size and shape.
func (o *outgoingState) fill(cl *call, req *hawserv1.SaveRequest) {
	req.Payload, req.StateSize, cl.shape = o.payload(), 0, unary
	if cl.fromCache = o.delta != nil; cl.fromCache {
		req.StateSize = uint64(len(o.state))
	}
	if cl.bytes = cmp.Or(len(req.GetPayload().GetData()), len(o.state)); cl.bytes > record.MaxInline {
		cl.shape = transfers
	}
}

// payload returns the payload of an attempt. If it has no data and the state is not empty, the
// state must be compressed while it is sent.
func (o *outgoingState) payload() *hawserv1.Payload {
	switch {
	case o.delta != nil:
		p := wire.ContentToProto(*o.delta)
		p.Base = wire.BaseToProto(o.base.number, o.base.sha)
		return p
	case len(o.state) > maxPrecompressed:
		return &hawserv1.Payload{Encoding: hawserv1.Encoding(record.PackEncoding(o.state)), Size: uint64(len(o.state))}
	case o.keyframe == nil:
		keyframe := record.EncodeKeyframe(o.state)
		o.keyframe = &keyframe
	}
	return wire.ContentToProto(*o.keyframe)
}
