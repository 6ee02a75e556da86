// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"bytes"
	"context"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/cluster/scrub"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

const (
	// minBridgedKeyframe is the stored size of the smallest keyframe that is worth a bridge.
	minBridgedKeyframe = 32 << 10
	// maxBridges is the max number of bridges that a node computes at once. Each needs up to three states of
	// scrub.Large bytes.
	maxBridges = 2
)

// bridge returns one delta from the caller's version to the head, if only the length of a delta chain has put a
// keyframe between them. Otherwise every worker of an agent would download each keyframe. It returns nil if
// there is no short delta, and after any error, which the ordinary restore then reports.
func (s *Service) bridge(ctx context.Context, view *fsm.View, r *hawserv1.RestoreRequest, head hawser.Version, path history.Path) *hawserv1.Payload {
	if r.GetBase() == nil || r.GetDeleted() || path.Chain.Keyframe < minBridgedKeyframe || head.Size > scrub.Large {
		return nil
	}
	if agent, err := view.Agent(head.Agent); err != nil || agent.Head != head.Number {
		return nil // a reader of the history would pay for a rebuild at every keyframe
	}
	base, basePath, err := view.Path(head.Agent, r.GetBase().GetNumber())
	if err != nil || base.Number >= head.Number || !bytes.Equal(base.SHA256[:], r.GetBase().GetSha256()) {
		return nil
	}
	// This excludes a state that changes so much that its versions are keyframes.
	distance := head.Number - base.Number
	if distance > record.MaxChain || basePath.Chain.Deltas+int(distance)-path.Chain.Deltas < record.MaxChain {
		return nil
	}
	select {
	case s.bridging <- struct{}{}:
		defer func() { <-s.bridging }()
	case <-ctx.Done():
		return nil
	}
	_, from, err := view.MaterialiseWithin(head.Agent, base.Number, scrub.Large)
	if err != nil {
		return nil
	}
	_, to, err := view.MaterialiseWithin(head.Agent, head.Number, scrub.Large)
	if err != nil {
		return nil
	}
	content, ok := record.EncodeDelta(from, to)
	if !ok || int64(len(content.Data)) > min(path.Chain.Keyframe, restoreMessageBytes)/2 {
		return nil
	}
	return wire.ContentToProto(content)
}
