// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"fmt"
	"testing"
	"time"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

// Claim: a page of findings ends early if its agents are slow to examine, and the pages together
// cover each agent once. A client gives up on a node after half a second of silence.
func TestService_FindingsInTime(t *testing.T) {
	s, _ := start(t)
	const agents = 3
	for i := range agents {
		if _, err := s.Save(t.Context(), saveOf(fmt.Sprint("crew/", i), []byte("x"), 0)); err != nil {
			t.Fatal(err)
		}
	}
	b := s.backend.Load()
	now, asked := b.Now, 0
	b.Now = func() time.Time { // called for each response header and each agent
		asked++
		time.Sleep(findingsPageTimeout)
		return now()
	}
	pages := 0
	for r := (&hawserv1.ListFindingsRequest{}); pages == 0 || r.GetPageToken() != ""; pages++ {
		resp, err := s.ListFindings(t.Context(), r)
		if err != nil || pages > agents {
			t.Fatalf("page %d: %v", pages, err)
		}
		r.PageToken = resp.GetNextPageToken()
	}
	if pages != agents || asked != agents+pages {
		t.Errorf("%d pages, and the time was asked %d times", pages, asked)
	}
}

// Claim: a list of active findings omits the agents without a recent version, and its pages cover each
// other agent once.
func TestService_ActiveFindings(t *testing.T) {
	s, _ := start(t)
	const agents = 3
	for i := range agents {
		for seen := range uint64(20) { // the same state each time is a loop
			if _, err := s.Save(t.Context(), saveOf(fmt.Sprint("crew/", i), []byte("x"), seen)); err != nil {
				t.Fatal(err)
			}
		}
	}
	b := s.backend.Load()
	saved := b.Now()
	for _, tc := range []struct {
		idle       time.Duration
		onlyActive bool
		want       int
	}{{time.Minute, true, agents}, {2 * time.Hour, true, 0}, {2 * time.Hour, false, agents}} {
		b.Now = func() time.Time { return saved.Add(tc.idle) }
		got := 0
		r := &hawserv1.ListFindingsRequest{OnlyActive: tc.onlyActive, Limit: 2}
		for more := true; more; more = r.GetPageToken() != "" {
			resp, err := s.ListFindings(t.Context(), r)
			if err != nil {
				t.Fatal(err)
			}
			got += len(resp.GetAgents())
			r.PageToken = resp.GetNextPageToken()
		}
		if got != tc.want {
			t.Errorf("%+v: %d agents have findings", tc, got)
		}
	}
}
