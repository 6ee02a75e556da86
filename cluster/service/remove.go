// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"slices"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// RemoveVersions implements hawserv1.StateServer. It is idempotent, so it needs no request ID.
func (s *Service) RemoveVersions(ctx context.Context, r *hawserv1.RemoveVersionsRequest) (*hawserv1.RemoveVersionsResponse, error) {
	agent, err := wire.AgentFromProto(r.GetAgent())
	if err != nil {
		return nil, err
	}
	numbers := slices.Clone(r.GetVersions())
	slices.Sort(numbers)
	numbers = slices.Compact(numbers)
	if len(numbers) == 0 || numbers[0] == 0 || len(numbers) > hawser.MaxRemoved {
		return nil, invalid("remove", agent, "name 1 to %d versions; they count from 1", hawser.MaxRemoved)
	}
	c := &history.Remove{Agent: agent, Numbers: numbers}
	return execute(ctx, s, r, "remove", agent.String(), c, func(h *hawserv1.Header, _ fsm.Result) *hawserv1.RemoveVersionsResponse {
		return &hawserv1.RemoveVersionsResponse{Header: h}
	})
}
