// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/queue"
)

// Claim: at feature level 10, a step that was given up is delayed for as long as its recipient has not saved,
// and no failure is counted.
func TestPostpone_ForAnInboxAtLevel10(t *testing.T) {
	s, l := start(t)
	sender := saveOf("chat/a", nil, 0)
	sender.Labels = map[string]string{hawser.LabelQueue: "chat", hawser.LabelWake: "0"}
	for _, r := range []*hawserv1.SaveRequest{saveOf("hub", nil, 0), sender} {
		if _, err := s.Save(t.Context(), r); err != nil {
			t.Fatal(err)
		}
	}
	const hubIdle = 20 * time.Second
	s.backend.Load().Now = func() time.Time { return l.machine.Info().Time.Add(hubIdle) }
	c := &queue.Claim{
		Prefix: hawser.AgentID{Namespace: hawser.DefaultNamespace, Name: "chat"}, Topics: []queue.Topic{{}},
		Leases: []hawser.LeaseID{hawser.NewLeaseID()}, Instance: "worker", TTL: time.Minute,
	}
	granted, err := l.apply(c)
	if err != nil || len(granted.Due) != 1 {
		t.Fatalf("got the claims %v and the error %v, want one claim", granted.Due, err)
	}
	r := &hawserv1.PostponeRequest{Agent: sender.GetAgent(), Fence: granted.Due[0].Token, Inbox: &hawserv1.InboxNeed{Agent: "hub", Messages: 1}}
	if _, err := s.Postpone(t.Context(), r); err != nil {
		t.Fatal(err)
	}
	if _, err := l.apply(&claim.EndLease{Lease: c.Leases[0]}); err != nil {
		t.Fatal(err)
	}

	view, err := l.machine.View()
	if err != nil {
		t.Fatal(err)
	}
	defer closeView(view)
	tx := view.Tx()
	tx.State.Time = granted.Time.Add(hubIdle - time.Second).UnixNano()
	c.Leases[0] = hawser.NewLeaseID()
	if early, err := c.Apply(tx); err != nil || len(early.Due) != 0 {
		t.Fatalf("during the delay: got the claims %v and the error %v, want none", early.Due, err)
	}
	tx.State.Time = view.Info().Time.Add(maxInboxDelay).UnixNano()
	late, err := c.Apply(tx)
	if err != nil || len(late.Due) != 1 {
		t.Fatalf("after the delay: got the claims %v and the error %v, want one claim", late.Due, err)
	}
	if got := late.Due[0].Failures; got != 0 {
		t.Errorf("got %d failures, want 0", got)
	}
}
