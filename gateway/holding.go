// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"context"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/jsonview"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

type holdingsRequest struct {
	space
	paged
	Prefix string `query:"prefix" doc:"the first segments of the names"`
}

type holdingsAnswer struct {
	Holdings []jsonview.Holding `json:"holdings"`
	Next     string             `json:"next" doc:"the page to ask for next, empty after the last"`
}

// holdings lists the claims or locks that have holders or waiters.
func (s *Server) holdings(ctx context.Context, kind hawserv1.ResourceKind, in *holdingsRequest) (*holdingsAnswer, error) {
	prefix, err := hawser.NewPrefix(in.Prefix)
	if err != nil {
		return nil, err
	}
	resp, err := ask(ctx, s.coordination.Holdings, &hawserv1.HoldingsRequest{
		Kind: kind, Namespace: in.client.Namespace(), Prefix: prefix, Limit: uint32(in.size()), PageToken: in.Page, Read: &hawserv1.ReadOptions{},
	})
	if err != nil {
		return nil, err
	}
	return &holdingsAnswer{
		jsonview.All(resp.GetHoldings(), func(h *hawserv1.Holding) jsonview.Holding { return jsonview.OfHolding(wire.HoldingFromProto(h)) }), resp.GetNextPageToken(),
	}, nil
}

func (s *Server) claimList(ctx context.Context, in *holdingsRequest) (*holdingsAnswer, error) {
	return s.holdings(ctx, claims, in)
}

func (s *Server) lockList(ctx context.Context, in *holdingsRequest) (*holdingsAnswer, error) {
	return s.holdings(ctx, locks, in)
}

// holding returns one claim or lock, whether or not it is held.
func (s *Server) holding(ctx context.Context, kind hawserv1.ResourceKind, in *named) (*jsonview.Holding, error) {
	resp, err := ask(ctx, s.observeOnce, &hawserv1.ObserveRequest{Resource: in.resource(kind), Read: &hawserv1.ReadOptions{}})
	if err != nil {
		return nil, err
	}
	return new(jsonview.OfHolding(wire.HoldingFromProto(resp.GetHolding()))), nil
}

func (s *Server) showClaim(ctx context.Context, in *named) (*jsonview.Holding, error) {
	return s.holding(ctx, claims, in)
}

func (s *Server) showLock(ctx context.Context, in *named) (*jsonview.Holding, error) {
	return s.holding(ctx, locks, in)
}

func (s *Server) observeOnce(ctx context.Context, req *hawserv1.ObserveRequest, opts ...grpc.CallOption) (*hawserv1.ObserveResponse, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := s.coordination.Observe(ctx, req, opts...)
	if err != nil {
		return nil, err
	}
	return stream.Recv()
}
