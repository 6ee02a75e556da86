// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"crypto/sha256"
	"slices"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// effectPiece is the size of the pieces in which a large effect result is sent. It exceeds
// hawser.MaxEffectResult, so that a node without support for pieces rejects the first one.
const effectPiece = 256 << 10

// finishInPieces sends a request with a large result as several calls.
func (a *Agent) finishInPieces(ctx context.Context, req *hawserv1.FinishEffectRequest) (e hawser.Effect, err error) {
	id, result := req.GetEnd().GetId(), req.GetEnd().GetResult()
	if len(result) > hawser.MaxLongEffectResult {
		return e, hawser.Errorf(hawser.CodeTooLarge, "finish effect", a.id.String()+" "+id,
			"the result exceeds %d bytes; store it elsewhere and record its location", hawser.MaxLongEffectResult)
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

// showEffectFrom returns an effect with its result, or with the piece of a large result that starts at
// offset.
func (a *Agent) showEffectFrom(ctx context.Context, id string, offset int) (hawser.Effect, error) {
	req := &hawserv1.ShowEffectRequest{Agent: wire.AgentToProto(a.id), Id: id, ResultOffset: uint64(offset)} //nolint:gosec // an offset is never negative
	resp, err := hawserv1.NewEffectsClient(a.client.read("effect", a.id.String()+" "+id, readOptions{})).ShowEffect(ctx, req)
	return wire.EffectFromProto(resp.GetEffect()), err
}

// readResult returns e with the pieces of its result that it lacks. If the journal evicts the result in
// the meantime, the returned effect has ResultGone set.
func (a *Agent) readResult(ctx context.Context, e hawser.Effect) (hawser.Effect, error) {
	e.Result = slices.Grow(e.Result, max(int(min(e.ResultSize, hawser.MaxLongEffectResult))-len(e.Result), 0))
	for int64(len(e.Result)) < e.ResultSize {
		next, err := a.showEffectFrom(ctx, e.ID, len(e.Result))
		if err != nil || next.ResultGone {
			return next, err
		}
		isSame := next.Revision == e.Revision && next.FinishedAt.Equal(e.FinishedAt)
		if !isSame || len(next.Result) == 0 {
			return hawser.Effect{}, hawser.Errorf(hawser.CodeUnavailable, "effect", a.id.String()+" "+e.ID, "the effect changed while its result was being read; try again")
		}
		e.Result = append(e.Result, next.Result...)
	}
	return e, nil
}
