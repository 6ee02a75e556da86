// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"context"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
)

// limitValues are limits as JSON.
type limitValues struct {
	Bytes    uint64 `json:"bytes" doc:"what the versions of the namespace may store"`
	Agents   uint64 `json:"agents" doc:"how many agents it may have"`
	Versions uint64 `json:"versions" doc:"how many versions they may have together"`
	Requests uint64 `json:"requests" doc:"calls that a node takes in a second"`
	Traffic  uint64 `json:"traffic" doc:"bytes that a node moves in a second"`
	Streams  uint64 `json:"streams" doc:"streams that a node keeps open"`
}

type limited struct {
	Namespace string      `json:"namespace,omitempty"`
	Identity  string      `json:"identity,omitempty"`
	Limits    limitValues `json:"limits" doc:"0 is no limit"`
	Used      limitValues `json:"used" doc:"what the namespace has stored, where that is limited"`
	Counting  bool        `json:"counting" doc:"whether that is still being counted, and not limited yet"`
}

type limitsAnswer struct {
	Limited []limited `json:"limited"`
}

func (s *Server) limits(ctx context.Context, _ *struct{}) (*limitsAnswer, error) {
	found, err := s.client.Cluster().Limits(ctx)
	if err != nil {
		return nil, err
	}
	return &limitsAnswer{convert(found, func(l client.Limited) limited {
		return limited{l.Namespace, l.Identity, limitValues(l.Limits), limitValues(l.Used), l.Counting}
	})}, nil
}

type limitsRequest struct {
	space
	Identity *string `query:"identity" doc:"an identity, in place of the namespace"`
}

type setLimitsRequest struct {
	limitsRequest
	Limits limitValues `body:"json"`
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
	namespace := of.Namespace
	if namespace == "" {
		namespace = hawser.DefaultNamespace
	}
	return s.client.Cluster().LimitNamespace(ctx, namespace, l)
}
