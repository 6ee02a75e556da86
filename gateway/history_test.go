// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway_test

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: a client can compare, pin, roll back to and fork versions over HTTP. A write takes effect
// only once if it is retried with the same idempotency key.
func TestHistory(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		a := serve(t, simtest.StartCluster(t, 1, simtest.InMemory), 0)
		for _, state := range []string{`{"step":1,"x":"a"}`, `{"step":2,"x":"a"}`} {
			a.call("PUT", "/v1/state/x", state).want(t, 201, "")
		}
		var d struct {
			Kind    string
			Changes []struct{ Change, Path, Old, New string }
		}
		a.call("GET", "/v1/diff/x?from=<v1>&to=0", "").want(t, 200, "").decode(t, &d)
		if got := fmt.Sprint(d); got != "{json [{changed /step 1 2}]}" {
			t.Errorf("the difference is %s", got)
		}
		long := `"` + strings.Repeat("word ", 40) + `"`
		a.call("POST", "/v1/diff/x?from=<v1>&to=0&split=5&full=true", `[1,2][2,`+long+`]`).want(t, 200, "").decode(t, &d)
		if len(d.Changes) != 2 || d.Changes[0].Change != "removed" || d.Changes[1].New != long {
			t.Errorf("the difference of decoded states is %v, want a removal and the whole new string", d)
		}
		a.call("POST", "/v1/diff/x?from=<v1>&to=0&split=5", "{}{}").want(t, 400, "invalid")
		a.call("GET", "/v1/diff/x?from=<v1>", "").want(t, 400, "invalid")
		const key = "Idempotency-Key: 000102030405060708090a0b0c0d0e0f"
		for range 2 {
			back := a.call("POST", "/v1/rollback/x", `{"version":<v1>}`, "If-Match: <v2>", key).want(t, 201, "")
			if back.Header.Get("ETag") != aged.Expand(`"<v3>"`) || !strings.Contains(back.body, aged.Expand(`"origin":{"namespace":"default","agent":"x","version":<v1>}`)) {
				t.Errorf("rolled back: %s %s", back.Header.Get("ETag"), back.body)
			}
			fork := a.call("POST", "/v1/fork/what/if", `{"from":{"agent":"x","version":<v2>}}`, key).want(t, 201, "")
			if fork.Header.Get("ETag") != aged.Expand(`"<v1>"`) {
				t.Errorf("forked: %s", fork.body)
			}
		}
		a.call("POST", "/v1/fork/what/if", `{"from":{"agent":"x"}}`).want(t, 412, "conflict")
		a.call("POST", "/v1/fork/other", `{"from":{"agent":"nobody"}}`).want(t, 404, "not_found")
		if got := a.call("POST", "/v1/rollback-plan", `{"agents":[{"agent":"x","version":<v1>}]}`).want(t, 200, ""); !strings.Contains(got.body, `"report":[]`) {
			t.Errorf("the plan for an idle agent is %s, want an empty report", got.body)
		}
		a.call("POST", "/v1/rollback-plan", `{"agents":[{"agent":"missing","version":1}]}`).want(t, 404, "not_found")
		a.call("POST", "/v1/rollback-plan", `{"agents":[{"namespace":"other","agent":"x"}]}`).want(t, 400, "invalid")
		a.call("POST", "/v1/rollback/x", `{"number":1}`).want(t, 400, "invalid")
		if got := a.call("GET", "/v1/state/what/if", ""); got.body != `{"step":2,"x":"a"}` {
			t.Errorf("the fork is %s", got.body)
		}
		if pinned := a.call("POST", "/v1/pin/x", `{"version":<v2>,"pinned":true}`).want(t, 200, ""); !strings.Contains(pinned.body, `"pinned":true`) {
			t.Errorf("pinned: %s", pinned.body)
		}
		a.call("POST", "/v1/remove/x", `{"versions":[<v1>,<v2>]}`).want(t, 409, "refused")
		a.call("POST", "/v1/remove/x", `{"versions":[]}`).want(t, 400, "invalid")
		a.call("POST", "/v1/remove/x", `{"versions":[<v1>]}`).want(t, 204, "")
		a.call("GET", "/v1/state/x?version=<v1>", "").want(t, 410, "version_gone")
		a.call("PUT", "/v1/retention?prefix=x", `{"expire_after":"long"}`).want(t, 400, "invalid")
		a.call("PUT", "/v1/retention?prefix=x", `{"keep_last":1,"expire_after":"720h"}`).want(t, 200, "")
		if kept := a.call("GET", "/v1/retention?prefix=x", "").want(t, 200, ""); !strings.Contains(kept.body, `"expire_after":"720h0m0s"`) {
			t.Errorf("retention: %s", kept.body)
		}
		if kept := a.call("GET", "/v1/retention?prefix=x", "").want(t, 200, ""); !strings.Contains(kept.body, `"keep_last":1`) {
			t.Errorf("retention: %s", kept.body)
		}
		a.call("DELETE", "/v1/retention?prefix=x", "").want(t, 200, "")
		var status struct {
			Ready   bool
			Members []struct{ Leader bool }
		}
		if a.call("GET", "/v1/cluster", "").want(t, 200, "").decode(t, &status); !status.Ready || len(status.Members) != 1 || !status.Members[0].Leader {
			t.Errorf("status %+v", status)
		}
	})
}

// Claim: an operator can take an agent away from its owner, open the agent to writes without a
// claim, and quarantine the agent.
func TestManage(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		a := serve(t, simtest.StartCluster(t, 1, simtest.InMemory), 0)
		a.call("PUT", "/v1/state/x", "1").want(t, 201, "")
		a.call("POST", "/v1/claims/x?lease="+a.lease("60000"), "").want(t, 200, "")
		a.call("POST", "/v1/handover/x", `{"to":"nobody","reason":"test"}`).want(t, 404, "not_found")
		a.call("PUT", "/v1/state/x", "2").want(t, 409, "fenced")
		a.call("POST", "/v1/open/x", `{"reason":"test"}`).want(t, 204, "")
		a.call("PUT", "/v1/state/x", "2").want(t, 201, "")
		a.call("PUT", "/v1/quarantine/x", `{"reason":"it loops"}`).want(t, 204, "")
		a.call("DELETE", "/v1/quarantine/x", "").want(t, 204, "")
		a.call("DELETE", "/v1/quarantine/x", "").want(t, 409, "refused")
	})
}

// Claim: events arrive as they happen, and a client that reconnects with the last id resumes there.
func TestEvents(t *testing.T) {
	a := serve(t, hawsertest.StartCluster(t, 1, simtest.Alone), 0)
	a.call("GET", "/v1/events?kinds=SAVED", "").want(t, 400, "invalid")
	last, saved := "", aged.Version(0)
	for range 2 {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, a.base+"/v1/events?kinds=VERSION_SAVED,AGENT_DELETED&prefix=x", nil)
		if err != nil {
			t.Fatal(err)
		}
		if last != "" {
			r.Header.Set("Last-Event-ID", last)
		}
		resp, err := http.DefaultClient.Do(r)
		if err != nil || resp.StatusCode != 200 || resp.Header.Get("Content-Type") != "text/event-stream" {
			t.Fatalf("%v %v", resp, err)
		}
		lines := bufio.NewScanner(resp.Body)
		lines.Scan() // read the initial event id; the stream delivers every event after it
		last = strings.TrimPrefix(lines.Text(), "id: ")
		a.call("PUT", "/v1/state/other", "1").want(t, 201, "")
		a.call("PUT", "/v1/state/x", "1").want(t, 201, "")
		saved++
		for got := ""; got == "" && lines.Scan(); {
			line := lines.Text()
			if id, ok := strings.CutPrefix(line, "id: "); ok {
				last = id
			}
			if data, ok := strings.CutPrefix(line, "data: "); ok {
				var e struct {
					Kind, Name string
					Number     int
				}
				if err := json.Unmarshal([]byte(data), &e); err != nil {
					t.Fatal(err)
				}
				if got = fmt.Sprint(e); got != fmt.Sprintf("{VERSION_SAVED x %d}", saved) {
					t.Errorf("event %s, want that of version %d", got, saved)
				}
			}
		}
		_ = resp.Body.Close()
		a.call("PUT", "/v1/state/x", "1").want(t, 201, "") // no client is connected, so this event comes first after the reconnect
	}
}

// Claim: a read that waits for an election does not fail a plan.
func TestRollbackPlan_DuringAnElection(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 3)
		a := serve(t, c, 0)
		a.call("PUT", "/v1/state/x", "{}").want(t, 201, "")
		c.Kill(1)
		c.Kill(2)
		var restart sync.WaitGroup
		defer restart.Wait()
		restart.Go(func() {
			time.Sleep(4 * time.Second)
			c.Restart(1)
		})
		got := a.call("POST", "/v1/rollback-plan", `{"agents":[{"agent":"x","version":<v1>}]}`).want(t, 200, "")
		if !strings.Contains(got.body, `"kind":"unknown"`) {
			t.Errorf("got %s, want a finding of the kind unknown", got.body)
		}
	})
}
