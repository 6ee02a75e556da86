// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway_test

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: all attempts with the same idempotency key create one version, whichever nodes they use,
// even if the leader dies during the first attempt. Method: the leader dies at a random point of
// the first attempt. That attempt uses the leader or another node, with or without a precondition.
// Later attempts alternate between the surviving nodes.
func TestSave_RepeatWhileTheLeaderDies(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 3, simtest.InMemory)
		nodes := []*api{serve(t, c, 0), serve(t, c, 1), serve(t, c, 2)}
		seen := nodes[0].call("PUT", "/v1/state/x", "begin").want(t, 201, "").Header.Get("Hawser-Seen")
		for round := 1; round <= 6; round++ {
			leader := c.Leader()
			left := []*api{nodes[(leader+1)%3], nodes[(leader+2)%3]}
			headers := []string{fmt.Sprintf("Idempotency-Key: %032x", rand.Uint64()|1), "Hawser-Seen: " + seen}
			if round%2 == 0 {
				headers = append(headers, fmt.Sprintf("If-Match: %d", round))
			}
			state := fmt.Sprint("round ", round)
			var first sync.WaitGroup
			first.Go(func() { // ignore this attempt's response; the retry must find out whether it saved
				_, _ = nodes[(leader+round/2)%3].try(t.Context(), "PUT", "/v1/state/x", state, headers...)
			})
			time.Sleep(rand.N(4 * time.Millisecond)) // picks a random point during the save
			c.Kill(leader)
			number := ""
			for attempt := 2; number == "" || attempt <= 4; attempt++ {
				got := left[attempt%2].call("PUT", "/v1/state/x", state, append(headers, fmt.Sprint("Hawser-Attempt: ", attempt))...)
				if got.StatusCode == 201 {
					number, seen = got.Header.Get("ETag"), got.Header.Get("Hawser-Seen")
					continue
				}
				var p struct{ Retry string }
				if got.decode(t, &p); p.Retry == "never" {
					t.Fatalf("round %d, attempt %d: %s %s", round, attempt, got.Status, got.body)
				}
			}
			first.Wait()
			if want := fmt.Sprintf("%q", fmt.Sprint(round+1)); number != want {
				t.Fatalf("round %d made version %s, want %s", round, number, want)
			}
			c.Restart(leader)
			c.AwaitReady(leader)
			nodes[leader] = serve(t, c, leader)
		}
		var page struct{ Versions []version }
		if nodes[0].call("GET", "/v1/versions/x", "").want(t, 200, "").decode(t, &page); len(page.Versions) != 7 {
			t.Errorf("%d versions, want 7", len(page.Versions))
		}
	})
}

// Claim: a caller can create an agent without knowing that a deleted agent had the same name,
// however many versions it had. All attempts create one version.
func TestCreate_AfterADelete(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 1, simtest.InMemory)
		a := serve(t, c, 0)
		a.call("PUT", "/v1/state/source", "new").want(t, 201, "")
		for name, r := range map[string][3]string{
			"saved":    {"PUT", "/v1/state/saved", "new"},
			"forked":   {"POST", "/v1/fork/forked", `{"from":{"agent":"source"}}`},
			"together": {"POST", "/v1/save-all", part(`"agent":"together","if_match":0`, "new") + part(`"agent":"other","if_match":0`, "new")},
		} {
			agent := c.Client().Agent(name)
			for i := range 70 { // exceed the window of 64 versions within which the cluster recognizes a retry
				if _, err := agent.Save(t.Context(), fmt.Append(nil, i)); err != nil {
					t.Fatal(err)
				}
			}
			if err := agent.Delete(t.Context()); err != nil {
				t.Fatal(err)
			}
			headers := []string{fmt.Sprintf("Idempotency-Key: %032x", rand.Uint64()|1), "Hawser-Attempt: 1"}
			if name == "saved" {
				headers = append(headers, "If-None-Match: *")
			}
			for attempt := 1; attempt <= 3; attempt++ {
				headers[1] = fmt.Sprint("Hawser-Attempt: ", attempt)
				a.call(r[0], r[1], r[2], headers...).want(t, 201, "")
			}
			if found, err := agent.Show(t.Context()); err != nil || found.Versions != 1 {
				t.Errorf("%s: %d versions, want 1; %v", name, found.Versions, err)
			}
		}
	})
}
