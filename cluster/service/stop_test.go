// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"errors"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// A stopped Service stays stopped, even if Start is called afterwards.
func TestService_StopIsPermanent(t *testing.T) {
	s, _ := start(t)
	b, _ := s.ready()
	s.Stop()
	s.Start(b)
	if _, err := s.Show(t.Context(), &hawserv1.ShowRequest{Agent: &hawserv1.Agent{Name: "a"}}); !errors.Is(err, hawser.ErrUnavailable) {
		t.Fatalf("got %v", err)
	}
}

// A stale read that waits for a revision on a stopping node is sent to another node. Only the
// caller's own deadline causes a deadline error.
func TestService_StaleReadOnAStoppingNode(t *testing.T) {
	s, l := start(t)
	closing := time.AfterFunc(20*time.Millisecond, func() { _ = l.machine.Close() })
	defer closing.Stop()
	stale := &hawserv1.ReadOptions{Consistency: hawserv1.Consistency_CONSISTENCY_STALE, MinRevision: 99}
	_, err := restore(t.Context(), s, &hawserv1.RestoreRequest{Agent: &hawserv1.Agent{Name: "a"}, Read: stale})
	if !errors.Is(err, hawser.ErrUnavailable) {
		t.Fatalf("got %v", err)
	}
}

// If a call hits a fatal error of the node, the caller is sent to another node instead of getting
// an internal error. A write with an unknown outcome still reports an unknown outcome.
func TestUnary_FailureOfTheNodeSendsElsewhere(t *testing.T) {
	s, _ := start(t)
	failure := &halt.Error{Reason: halt.Engine, Where: "state", Err: errors.New("input/output error")}
	for _, tt := range []struct {
		err  error
		want hawser.Code
	}{
		{failure, hawser.CodeUnavailable},
		{&hawser.Error{Code: hawser.CodeOutcomeUnknown, Err: failure}, hawser.CodeOutcomeUnknown},
	} {
		var seen hawser.Code
		call := pathOf(s, &seen).Unary
		_, err := call(t.Context(), nil, &grpc.UnaryServerInfo{FullMethod: "/x"}, func(context.Context, any) (any, error) {
			return nil, tt.err
		})
		if got := hawser.CodeOf(wire.FromStatus(err)); got != tt.want || seen != tt.want {
			t.Errorf("%v: got %v, counted as %v, want %v", tt.err, got, seen, tt.want)
		}
	}
}
