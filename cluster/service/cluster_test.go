// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"errors"
	"slices"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// A call or stream addressed to another cluster is rejected before anything is executed. A call
// that names no cluster is accepted.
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

// A restored cluster names the cluster that it continues.
func TestService_Continue(t *testing.T) {
	s, l := start(t)
	before := wire.ClusterID{5}
	for _, c := range []fsm.Command{&history.ImportStart{Generation: 7, Revision: 9}, &history.ImportEnd{}} {
		if res, err := l.apply(c); err != nil || res.Err != nil {
			t.Fatal(err, res.Err)
		}
	}
	resp, err := s.Continue(t.Context(), &hawserv1.ContinueRequest{ClusterId: before[:]})
	if err != nil || wire.ClusterFromProto(resp.GetHeader().GetContinues()) != before {
		t.Errorf("%v, %v", resp, err)
	}
}

// changes is a fake implementation of Members that returns one scripted error per call.
type changes struct {
	Members
	answers []error
	calls   int
	removed []string
}

func (c *changes) next() error {
	c.calls++
	return c.answers[min(c.calls, len(c.answers))-1]
}

func (c *changes) Remove(_ context.Context, node string, _ uint64, _ bool) error {
	c.removed = append(c.removed, node)
	return c.next()
}

func (c *changes) Transfer(context.Context, string) error { return c.next() }

func startWithMembers(t *testing.T, answers ...error) (*Service, *changes) {
	t.Helper()
	s, _ := start(t)
	b := *s.backend.Load()
	members := &changes{answers: answers}
	b.Members = members
	s.Start(&b)
	return s, members
}

// Claim: if the response to a membership change is lost and the retry is rejected, the service
// reports an unknown outcome. For example, a retry may fail with "not found" because the first
// attempt removed the node.
func TestService_RefusedRepetitionOfAChangeIsNoFailure(t *testing.T) {
	for _, refusal := range []error{hawser.ErrNotFound, hawser.ErrRefused, hawser.ErrConflict} {
		s, members := startWithMembers(t, hawser.ErrOutcomeUnknown, refusal)
		if _, err := s.Remove(t.Context(), &hawserv1.RemoveRequest{Node: "n2"}); !errors.Is(err, hawser.ErrOutcomeUnknown) || members.calls != 2 {
			t.Errorf("then refused with %v: got %v after %d calls", refusal, err, members.calls)
		}
		s, _ = startWithMembers(t, refusal)
		if _, err := s.Remove(t.Context(), &hawserv1.RemoveRequest{Node: "n2"}); !errors.Is(err, refusal) {
			t.Errorf("refused with %v at once: got %v", refusal, err)
		}
	}
}

// A transfer without a target is not retried once it may have happened, because a retry would move
// the leadership again. A transfer to a named node is retried.
func TestService_TransferIsNotRepeatedBlindly(t *testing.T) {
	s, members := startWithMembers(t, hawser.ErrUnavailable, hawser.ErrOutcomeUnknown, nil)
	if _, err := s.TransferLeadership(t.Context(), &hawserv1.TransferLeadershipRequest{}); !errors.Is(err, hawser.ErrOutcomeUnknown) || members.calls != 2 {
		t.Errorf("to whomever: got %v after %d calls", err, members.calls)
	}
	s, members = startWithMembers(t, hawser.ErrOutcomeUnknown, nil)
	if _, err := s.TransferLeadership(t.Context(), &hawserv1.TransferLeadershipRequest{Node: "n2"}); err != nil || members.calls != 2 {
		t.Errorf("to n2: got %v after %d calls", err, members.calls)
	}
}

// A node that is asked to remove itself can lose the leader's response. The node retries with the
// member's ID instead of its name, because the ID stays valid after the member is removed.
func TestService_RemovesByID(t *testing.T) {
	s, members := startWithMembers(t, hawser.ErrOutcomeUnknown, nil)
	b := *s.backend.Load()
	b.Describe = func() *hawserv1.StatusResponse {
		return &hawserv1.StatusResponse{Members: []*hawserv1.Member{
			{Id: "n1-00000001", Name: "n1"}, {Id: "n2-00000002", Name: "n2"}, {Id: "same-00000003", Name: "same"}, {Id: "same-00000004", Name: "same"},
		}}
	}
	s.Start(&b)
	for _, node := range []string{"n2", "n2-00000002", "same", "n9"} {
		if _, err := s.Remove(t.Context(), &hawserv1.RemoveRequest{Node: node}); err != nil {
			t.Error(err)
		}
	}
	want := []string{"n2-00000002", "n2-00000002", "n2-00000002", "same", "n9"}
	if !slices.Equal(members.removed, want) {
		t.Errorf("removed %q, want %q", members.removed, want)
	}
}
