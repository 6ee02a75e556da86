// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/quota"
	"github.com/hawserdb/hawser/internal/auth"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// Limits implements hawserv1.ClusterServer.
func (s *Service) Limits(ctx context.Context, r *hawserv1.LimitsRequest) (*hawserv1.LimitsResponse, error) {
	return query(ctx, s, r.GetRead(), func(q reader) (*hawserv1.LimitsResponse, error) {
		limited, err := quota.All(q.Snap)
		if err != nil {
			return nil, err
		}
		resp := &hawserv1.LimitsResponse{Header: q.header}
		for _, l := range limited {
			m := &hawserv1.Limited{Identity: l.Identity, Namespace: l.Namespace, Limits: wire.LimitsToProto(l.Limits)}
			if l.Namespace != "" {
				used, stored, err := quota.Of(q.Tx(), l.Namespace)
				if err != nil {
					return nil, err
				}
				if stored {
					m.Used = &hawserv1.LimitValues{Bytes: used.Bytes, Agents: used.Agents, Versions: used.Versions}
					m.Counting = !used.Complete
				}
			}
			resp.Limited = append(resp.Limited, m)
		}
		return resp, nil
	})
}

// SetLimits implements hawserv1.ClusterServer. It is idempotent.
func (s *Service) SetLimits(ctx context.Context, r *hawserv1.SetLimitsRequest) (*hawserv1.SetLimitsResponse, error) {
	c := &quota.SetLimits{Identity: r.GetIdentity(), Namespace: r.GetNamespace(), Limits: wire.LimitsFromProto(r.GetLimits())}
	var err error
	switch {
	case (c.Identity == "") == (c.Namespace == ""):
		err = &hawser.Error{Code: hawser.CodeInvalid, Op: "limits", Msg: "specify either an identity or a namespace"}
	case c.Identity != "":
		err = auth.CheckIdentity(c.Identity)
	default:
		err = hawser.CheckNamespace(c.Namespace)
	}
	if err != nil {
		return nil, err
	}
	return execute(ctx, s, r, "limits", c.Identity+c.Namespace, c, func(h *hawserv1.Header, _ fsm.Result) *hawserv1.SetLimitsResponse {
		return &hawserv1.SetLimitsResponse{Header: h}
	})
}
