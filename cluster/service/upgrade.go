// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/fsm"
)

// FinishUpgrade implements hawserv1.ClusterServer. The feature level never decreases, so retries
// are safe.
func (s *Service) FinishUpgrade(ctx context.Context, r *hawserv1.FinishUpgradeRequest) (*hawserv1.FinishUpgradeResponse, error) {
	b, err := s.ready()
	if err != nil {
		return nil, err
	}
	return route(ctx, b, leaderCall[*hawserv1.FinishUpgradeResponse]{
		request: r,
		local: func(ctx context.Context, _ uint32) (*hawserv1.FinishUpgradeResponse, error) {
			if err := b.CheckUpgraded(); err != nil {
				return nil, err
			}
			if _, err := b.submit(ctx, &fsm.RaiseLevel{Level: fsm.MaxLevel}); err != nil {
				return nil, err
			}
			b.auditChange(ctx, r, nil)
			return &hawserv1.FinishUpgradeResponse{Header: b.nodeHeader(), FeatureLevel: fsm.MaxLevel}, nil
		},
		unknown: outcomeUnknown("finish upgrade", "", harmless),
	})
}
