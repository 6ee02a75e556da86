// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/testutil"
)

// Claim: a ClaimAny that is retried after a lost response claims no more agents, and lists all
// claims of the lease. A call that claims nothing writes no log entry. Invalid requests are
// rejected.
func TestService_ClaimAny(t *testing.T) {
	s, l := start(t)
	for i := range 9 {
		if _, err := s.Save(t.Context(), saveOf(fmt.Sprint("crew/", i), []byte("x"), 0)); err != nil {
			t.Fatal(err)
		}
	}
	id := hawser.LeaseID{1}
	if _, err := s.OpenLease(t.Context(), &hawserv1.OpenLeaseRequest{Lease: id[:], Instance: "i", Ttl: durationpb.New(time.Second)}); err != nil {
		t.Fatal(err)
	}
	request := func(known, more uint32) *hawserv1.ClaimAnyRequest {
		return &hawserv1.ClaimAnyRequest{Lease: id[:], Prefix: "crew", Known: known, More: more}
	}
	l.call, l.fail = 0, func(call int, _ fsm.Command) (bool, error) {
		if call == 1 {
			return true, hawser.ErrOutcomeUnknown
		}
		return false, nil
	}
	ask := func(known, more uint32, want int) {
		t.Helper()
		resp, err := s.ClaimAny(t.Context(), request(known, more))
		if err != nil || len(resp.GetClaims()) != want || resp.GetAgents() != 9 {
			t.Errorf("known %d, %d more: %v, %v; want %d claims", known, more, resp, err, want)
		}
	}
	ask(0, 5, 5) // the command is executed, the service retries it, and the response lists the claims
	if l.call != 1 {
		t.Errorf("%d commands for one claim", l.call)
	}
	ask(0, 5, 5)
	ask(5, 0, 0)
	if l.call != 1 {
		t.Errorf("%d commands, though nothing was to be claimed", l.call)
	}
	ask(5, 100, 4)
	ask(9, 1, 0)
	for _, r := range []*hawserv1.ClaimAnyRequest{
		{Prefix: "crew"},
		{Lease: id[:], Prefix: "crew//x"},
		request(maxAgentsPerLease+1, 0), request(0, maxAgentsPerLease+1),
	} {
		if _, err := s.ClaimAny(t.Context(), r); hawser.CodeOf(err) != hawser.CodeInvalid {
			t.Errorf("%v: %v", r, err)
		}
	}
	r := request(0, 1)
	r.Generation = 41
	if _, err := s.ClaimAny(t.Context(), r); hawser.CodeOf(err) != hawser.CodeWrongGeneration {
		t.Errorf("of another generation: %v", err)
	}
}

// Claim: when the members of a large pool each poll every two seconds, scanning for free agents
// costs the leader at most a quarter of a core. One scan never offers an agent to two members. A
// small pool is scanned on every call.
func TestFreeAgents(t *testing.T) {
	testutil.Medium(t)
	for agents, want := range map[int]struct{ least, most int }{500: {3000, 3000}, 100_000: {10, 60}} {
		synctest.Test(t, func(t *testing.T) {
			var f freeAgents
			looks, busy, offered := 0, time.Duration(0), map[string]int{}
			look := func(limit int) ([]string, int, error) {
				took := time.Duration(agents) * 4 * time.Microsecond // the scan time under load
				time.Sleep(took)
				looks, busy = looks+1, busy+took
				free := make([]string, min(limit, agents))
				for i := range free {
					free[i] = fmt.Sprint(looks, "-", i)
				}
				return free, agents, nil
			}
			begun := time.Now()
			for range 30 { // 30 rounds of two seconds simulate one minute
				next := time.Now().Add(2 * time.Second)
				for member := range 100 {
					free, n, err := f.take(hawser.AgentID{Namespace: "default", Name: "crew"}, member%10, look)
					if err != nil || n != agents || len(free) != member%10 {
						t.Fatalf("%d of %d agents: %v", len(free), n, err)
					}
					for _, name := range free {
						if offered[name]++; offered[name] > 1 {
							t.Fatalf("%s is offered twice", name)
						}
					}
				}
				time.Sleep(time.Until(next))
			}
			if share := float64(busy) / float64(time.Since(begun)); looks < want.least || looks > want.most || share > 0.25 {
				t.Errorf("%d agents were looked at %d times in a minute, %.2f of a core", agents, looks, share)
			}
		})
	}
}

// Claim: when the results of a truncated scan are used up, the next scan starts immediately.
func TestFreeAgents_RescansWhenExhausted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var f freeAgents
		prefix := hawser.AgentID{Namespace: "default", Name: "crew"}
		left := 2*maxScanResults + 5
		look := func(limit int) ([]string, int, error) {
			time.Sleep(time.Second)
			free := make([]string, min(limit, left))
			left -= len(free)
			return free, 3 * maxScanResults, nil
		}
		got := 0
		for range 3*maxScanResults/maxClaimed + 1 {
			free, _, err := f.take(prefix, maxClaimed, look)
			if err != nil {
				t.Fatal(err)
			}
			got += len(free)
		}
		if got != 2*maxScanResults+5 {
			t.Errorf("%d were given out", got)
		}
	})
}
