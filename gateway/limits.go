// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"context"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/rpc/jsonview"
)

type limitsAnswer struct {
	Limited []jsonview.Limited `json:"limited"`
}

func (s *Server) limits(ctx context.Context, _ *struct{}) (*limitsAnswer, error) {
	found, err := s.client.Cluster().Limits(ctx)
	return &limitsAnswer{jsonview.All(found, jsonview.OfLimited)}, err
}

type limitsRequest struct {
	space
	Identity *string `query:"identity" doc:"an identity, in place of the namespace"`
}

type setLimitsRequest struct {
	limitsRequest
	Limits jsonview.LimitValues `body:"json"`
}

func (s *Server) setLimits(ctx context.Context, in *setLimitsRequest) (*nothing, error) {
	return nil, s.changeLimits(ctx, in.limitsRequest, hawser.Limits(in.Limits))
}

func (s *Server) removeLimits(ctx context.Context, in *limitsRequest) (*nothing, error) {
	return nil, s.changeLimits(ctx, *in, hawser.Limits{})
}

func (s *Server) changeLimits(ctx context.Context, of limitsRequest, l hawser.Limits) error {
	if of.Identity != nil {
		if *of.Identity == "" {
			return invalid("identity", "is empty: name one, or leave it out for the limits of a namespace")
		}
		return s.client.Cluster().LimitIdentity(ctx, *of.Identity, l)
	}
	return s.client.Cluster().LimitNamespace(ctx, of.client.Namespace(), l)
}
