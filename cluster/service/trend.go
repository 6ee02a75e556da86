// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/cluster/monitor"
	"github.com/hawserdb/hawser/internal/async"
)

// trendTimeout limits the wait for the other nodes' data points.
const trendTimeout = 3 * time.Second

// Trend implements hawserv1.ClusterServer. A call from another node returns only this node's own
// points.
func (s *Service) Trend(ctx context.Context, r *hawserv1.TrendRequest) (*hawserv1.TrendResponse, error) {
	b, err := s.ready()
	if err != nil {
		return nil, err
	}
	resp := &hawserv1.TrendResponse{Header: b.nodeHeader(), Step: durationpb.New(monitor.Step), Points: b.Trend()}
	if isForwarded(ctx) {
		return resp, nil
	}
	var others []string
	for _, m := range b.Describe().GetMembers() {
		switch {
		case m.GetId() == b.Self:
		case m.GetLiveness() == hawserv1.Liveness_LIVENESS_ALIVE:
			others = append(others, m.GetId())
		default:
			resp.Missing = append(resp.Missing, m.GetId())
		}
	}
	responses := async.PollAll(ctx, trendTimeout, others, func(ctx context.Context, node string) (*hawserv1.TrendResponse, error) {
		conn, err := b.Conn(node)
		if err != nil {
			return nil, err
		}
		return hawserv1.NewClusterClient(conn).Trend(ctx, r)
	})
	for _, node := range others {
		if responses[node] == nil {
			resp.Missing = append(resp.Missing, node)
		}
		resp.Points = append(resp.Points, responses[node].GetPoints()...)
	}
	resp.Points = monitor.Merge(resp.GetPoints())
	return resp, nil
}
