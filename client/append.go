// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/codec/delta"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// Appended describes a state as the first bytes of an earlier version, followed by new bytes.
type Appended struct {
	// Base is a version of the agent that still exists. Only its Number, Size and SHA256 are used.
	Base hawser.Version
	// Keep is the number of bytes that the state takes from the start of Base.
	Keep int64
	// Tail is the rest of the state. It must compress to at most 8 MiB.
	Tail []byte
	// SHA256 is the hash of the whole state.
	SHA256 hawser.Hash
}

// Append is like [Agent.Save], but its cost depends only on the length of the tail. Append never
// has the whole state, so it cannot check the hash. Restores and the nodes' background verification
// check it.
//
// A version is stored as at most 64 appends after a whole state. To stay below that limit, choose
// an older base now and then, and send all bytes that were appended since that base.
//
// Append returns the errors of Save, and hawser.ErrKeyframeNeeded if the base was removed or the limit
// is reached.
func (a *Agent) Append(ctx context.Context, state Appended, opts ...SaveOption) (hawser.Version, error) {
	var o saveOptions
	for _, opt := range opts {
		opt.applySave(&o)
	}
	if a.err != nil {
		return hawser.Version{}, a.err
	}
	if state.Keep < 0 || state.Keep > state.Base.Size || state.Base.Size > hawser.MaxStateSize {
		return hawser.Version{}, hawser.Errorf(hawser.CodeInvalid, "save", a.id.String(), "cannot keep %d bytes of a base of %d bytes", state.Keep, state.Base.Size)
	}
	size := int(state.Keep) + len(state.Tail)
	if err := o.check(a, size); err != nil {
		return hawser.Version{}, err
	}
	ctx, cancel := a.client.budget(ctx, len(state.Tail))
	defer cancel()
	data, req := delta.EncodeAppend(state.Base.Size, state.Keep, state.Tail), a.saveRequest(&o)
	req.Payload = wire.ContentToProto(record.Content{Kind: record.Delta, Encoding: record.Raw, Size: uint64(len(data)), CRC32C: record.Checksum(data), Data: data})
	req.Payload.Base = wire.BaseToProto(state.Base.Number, state.Base.SHA256)
	req.Payload.Base.Appends = true
	req.Sha256, req.StateSize = state.SHA256[:], uint64(size) //nolint:gosec // size is not negative
	if err := a.lock(ctx, "save"); err != nil {
		return hawser.Version{}, err
	}
	defer a.unlock()
	return a.write(ctx, hawser.RequestSave, &o.writeOptions, func(ctx context.Context, id hawser.RequestID, repeat bool) (hawser.Version, error) {
		resp, err := a.sendAppend(ctx, req, id, repeat)
		if err != nil {
			a.recordPending(id, err)
			return hawser.Version{}, err
		}
		v := wire.VersionFromProto(resp.GetVersion())
		a.adopt(ctx, v, hawser.Generation(resp.GetHeader().GetGeneration()))
		return v, nil
	})
}

// sendAppend sends req under the given request ID, and retries if necessary.
func (a *Agent) sendAppend(ctx context.Context, req *hawserv1.SaveRequest, id hawser.RequestID, repeat bool) (resp *hawserv1.SaveResponse, err error) {
	req.Request, req.ExpectVersion = wire.RequestToProto(id, 0), id.Expect
	wire.SetClaimUse(ctx, req)
	wire.SetForgetting(ctx, req)
	cl := a.client.request("save", id, repeat)
	cl.risk.needs, cl.throttled, cl.shape = mayCreate(id), true, unary
	if cl.bytes = len(req.GetPayload().GetData()); cl.bytes > record.MaxInline {
		cl.shape = transfers
	}
	err = cl.do(ctx, func(ctx context.Context) (*hawserv1.Header, error) {
		var err error
		if cl.shape == transfers {
			resp, err = sendParts(ctx, cl, req, nil)
		} else {
			resp, err = hawserv1.NewStateClient(cl).Save(ctx, req)
		}
		return resp.GetHeader(), err
	})
	return resp, err
}
