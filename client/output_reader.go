// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"iter"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// FollowOption is an option of [Agent.FollowStream].
type FollowOption func(r *hawserv1.FollowStreamRequest)

// StreamAfter starts a reader after the position of an earlier event.
func StreamAfter(p hawser.StreamPosition) FollowOption {
	return func(r *hawserv1.FollowStreamRequest) { r.After = wire.StreamPositionToProto(p) }
}

// StreamFromNow starts a reader after the stream's newest event.
func StreamFromNow() FollowOption { return func(r *hawserv1.FollowStreamRequest) { r.FromNow = true } }

// FollowStream yields the events of the agent's output stream in order, without gaps or duplicates.
// It starts at the oldest event, and waits if the agent does not exist yet. If the connection
// breaks, it resumes on another node. After a hawser.StreamReset, the caller must discard the
// earlier chunks of that step.
//
// The iteration stops after a hawser.StreamEnd, when ctx ends, or with an error. The error matches
// hawser.ErrCompacted if events after the position have expired or were deleted, and
// hawser.ErrOverloaded if the node accepts no further reader.
func (a *Agent) FollowStream(ctx context.Context, opts ...FollowOption) iter.Seq2[hawser.StreamEvent, error] {
	return func(yield func(hawser.StreamEvent, error) bool) {
		if a.err != nil {
			yield(hawser.StreamEvent{}, a.err)
			return
		}
		req := &hawserv1.FollowStreamRequest{Agent: wire.AgentToProto(a.id)}
		for _, opt := range opts {
			opt(req)
		}
		cl := a.client.readAnywhere("follow stream", a.id.String())
		for m, err := range resume(ctx, cl, hawserv1.NewStreamsClient(cl).FollowStream, req, hawser.ErrOverloaded) {
			if err != nil {
				yield(hawser.StreamEvent{}, err)
				return
			}
			position := wire.StreamPositionFromProto(m.GetPosition())
			for _, e := range m.GetEvents() {
				if !yield(wire.StreamEventFromProto(e, position.Generation), nil) {
					return
				}
			}
			if m.GetEnd() != "" {
				yield(hawser.StreamEvent{Position: position, Type: hawser.StreamEnd, Reason: m.GetEnd()}, nil)
				return
			}
			req.After, req.FromNow = m.GetPosition(), false
		}
	}
}

// SignedStream lets a browser read one output stream without other credentials.
type SignedStream struct {
	// Path is the path and query of the URL. Prepend the HTTP address of any node, such as
	// https://hawser.example.com:7480. Path is a secret, so do not log it.
	Path    string
	Expires time.Time
}

// SignStream returns a signed URL for the agent's output stream. The agent need not exist. The URL
// is valid for ttl, or for hawser.DefaultStreamURLTTL if ttl is zero. It stops working earlier if
// this client loses its permission to read the agent, or if its token is revoked.
func (a *Agent) SignStream(ctx context.Context, ttl time.Duration) (SignedStream, error) {
	if a.err != nil {
		return SignedStream{}, a.err
	}
	req := &hawserv1.SignStreamRequest{Agent: wire.AgentToProto(a.id), Ttl: durationpb.New(ttl)}
	resp, err := hawserv1.NewStreamsClient(a.client.read("sign stream", a.id.String(), readOptions{})).SignStream(ctx, req)
	if err != nil {
		return SignedStream{}, err
	}
	return SignedStream{Path: resp.GetPath(), Expires: resp.GetExpires().AsTime()}, nil
}
