// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

// changes is a Members that returns one scripted error per call.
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

// If the response to a membership change is lost and the retry is rejected, the outcome stays
// unknown. A name that is not found may belong to the node that the first attempt removed.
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

// A node that is asked to remove itself can lose the leader's answer. It repeats the call with
// the member's id, which means the same when the member is gone.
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
