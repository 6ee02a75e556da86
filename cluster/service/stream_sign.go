// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"cmp"
	"context"
	"crypto/rand"
	"math"
	"net/url"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/fsm/stream"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// SignStream implements hawserv1.StreamsServer. It runs on the leader, which creates the cluster's
// signing key for the first call.
func (s *Service) SignStream(ctx context.Context, r *hawserv1.SignStreamRequest) (*hawserv1.SignStreamResponse, error) {
	agent, err := wire.AgentFromProto(r.GetAgent())
	if err != nil {
		return nil, err
	}
	ttl := cmp.Or(r.GetTtl().AsDuration(), hawser.DefaultStreamURLTTL)
	if ttl < time.Second || ttl > hawser.MaxStreamURLTTL {
		return nil, invalid("sign stream", agent, "the TTL is %s, but must be between 1 second and 7 days", ttl)
	}
	b, err := s.open()
	if err != nil {
		return nil, err
	}
	return route(ctx, b, leaderCall[*hawserv1.SignStreamResponse]{
		request: r, unknown: notExecutedError,
		local: func(ctx context.Context, _ uint32) (*hawserv1.SignStreamResponse, error) {
			key, err := b.ensureSigningKey(ctx)
			if err != nil {
				return nil, err
			}
			created, err := b.agentCreated(ctx, agent)
			if err != nil {
				return nil, err
			}
			signature, expires := b.Access.Sign(ctx, key, agent, created, ttl)
			return &hawserv1.SignStreamResponse{Header: b.nodeHeader(), Path: signedPath(agent, signature), Expires: timestamppb.New(expires)}, nil
		},
	})
}

// agentCreated returns the time of an agent's first version, or 0 if it has no version. That time
// distinguishes the agent from later agents with the same name.
func (b *Backend) agentCreated(ctx context.Context, id hawser.AgentID) (int64, error) {
	if err := b.linearizable(ctx); err != nil {
		return 0, err
	}
	view, err := b.Machine.View()
	if err != nil {
		return 0, err
	}
	defer closeView(view)
	page, err := stream.Read(view.Tx(), id, math.MaxUint64)
	return page.Created, err
}

// signedPath returns the path and query with which the HTTP API serves a stream.
func signedPath(agent hawser.AgentID, signature string) string {
	query := url.Values{"signature": {signature}}
	if agent.Namespace != hawser.DefaultNamespace {
		query.Set("namespace", agent.Namespace)
	}
	return (&url.URL{Path: "/v1/streams/" + agent.Name, RawQuery: query.Encode()}).RequestURI()
}

// ensureSigningKey returns the cluster's signing key, and creates it if there is none.
func (b *Backend) ensureSigningKey(ctx context.Context) ([]byte, error) {
	if key, err := b.signingKey(); key != nil || err != nil {
		return key, err
	}
	c := &stream.SetKey{}
	_, _ = rand.Read(c.Key[:]) // never fails
	if _, err := b.submit(ctx, c); err != nil {
		return nil, err
	}
	key, err := b.signingKey()
	if key == nil && err == nil { // a restore has replaced the state in the meantime
		err = errImporting()
	}
	return key, err
}

// signingKey returns this node's copy of the signing key, or nil.
func (b *Backend) signingKey() ([]byte, error) {
	view, err := b.Machine.View()
	if err != nil {
		return nil, err
	}
	defer closeView(view)
	return stream.Key(view.Tx())
}
