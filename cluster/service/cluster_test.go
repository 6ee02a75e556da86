// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"errors"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// A call or stream addressed to another cluster is rejected before anything is executed. A call
// that names no cluster, as from an older client, is accepted.
func TestService_RefusesCallsForAnotherCluster(t *testing.T) {
	s, _ := start(t)
	unary, stream := pathOf(s, nil).Unary, pathOf(s, nil).Stream
	for _, test := range []struct {
		name string
		id   wire.ClusterID
		want error
	}{{"none", wire.ClusterID{}, nil}, {"its own", wire.ClusterID{1}, nil}, {"another", wire.ClusterID{2}, hawser.ErrWrongCluster}} {
		out, _ := metadata.FromOutgoingContext(wire.ForCluster(t.Context(), test.id))
		ctx := metadata.NewIncomingContext(t.Context(), out)
		executed := 0
		_, err := unary(ctx, &hawserv1.SaveRequest{}, &grpc.UnaryServerInfo{}, func(context.Context, any) (any, error) {
			executed++
			return nil, nil
		})
		streamErr := stream(s, &sent[hawserv1.RestoreResponse]{ctx: ctx}, &grpc.StreamServerInfo{}, func(any, grpc.ServerStream) error {
			executed++
			return nil
		})
		for _, err := range []error{err, streamErr} {
			if !errors.Is(wire.FromStatus(err), test.want) || test.want != nil && executed > 0 {
				t.Errorf("%s: executed %d, %v", test.name, executed, err)
			}
		}
	}
}

// Continue is rejected while the cluster may have nodes of an earlier release.
func TestService_ContinueNeedsTheLevel(t *testing.T) {
	s, l := start(t)
	before := wire.ClusterID{5}
	_, err := s.Continue(t.Context(), &hawserv1.ContinueRequest{ClusterId: before[:]})
	if !errors.Is(err, hawser.ErrUnavailable) {
		t.Errorf("at level 1: %v", err)
	}
	for _, c := range []fsm.Command{&fsm.RaiseLevel{Level: table.Level2}, &history.ImportStart{Generation: 7, Revision: 9}, &history.ImportEnd{}} {
		if res, err := l.apply(c); err != nil || res.Err != nil {
			t.Fatal(err, res.Err)
		}
	}
	resp, err := s.Continue(t.Context(), &hawserv1.ContinueRequest{ClusterId: before[:]})
	if err != nil || wire.ClusterFromProto(resp.GetHeader().GetContinues()) != before {
		t.Errorf("%v, %v", resp, err)
	}
}
