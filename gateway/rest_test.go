// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/codec/delta"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: every node accepts a body that is a delta against the version in If-Match. If the delta
// does not produce the announced state, the node rejects it with an error code that asks for the
// whole state.
func TestSave_Delta(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 3, simtest.InMemory)
		nodes := []*api{serve(t, c, 0), serve(t, c, 1), serve(t, c, 2)}
		state := strings.Repeat("a long history ", 1000)
		nodes[0].call("PUT", "/v1/state/x", state).want(t, 201, "")
		for i := 1; i <= 4; i++ {
			next := state + fmt.Sprint("step ", i)
			body := string(delta.Encode([]byte(state), []byte(next)))
			headers := []string{
				"Content-Type: application/vnd.hawser.delta", "Hawser-Content-Type: text/plain", fmt.Sprintf("If-Match: <v%d>", i), "Repr-Digest: " + digestOf(next),
			}
			if len(body) > 100 {
				t.Fatalf("the delta has %d bytes", len(body))
			}
			nodes[i%3].call("PUT", "/v1/state/x", body, headers[:3]...).want(t, 400, "invalid")
			nodes[i%3].call("PUT", "/v1/state/x", body, append(headers[:3:3], "Repr-Digest: "+digestOf(state))...).want(t, 409, "keyframe_needed")
			nodes[i%3].call("PUT", "/v1/state/x", "no delta", headers...).want(t, 400, "invalid")
			nodes[i%3].call("PUT", "/v1/state/x", body, headers...).want(t, 201, "")
			if got := nodes[0].call("GET", "/v1/state/x", "").want(t, 200, ""); got.body != next || got.Header.Get("Content-Type") != "text/plain" {
				t.Fatalf("step %d gave %d bytes of %s", i, len(got.body), got.Header.Get("Content-Type"))
			}
			state = next
		}
		nodes[0].call("PUT", "/v1/state/x", string(delta.Encode([]byte(state), []byte("x"))),
			"Content-Type: application/vnd.hawser.delta", "If-Match: <v99>", "Repr-Digest: "+digestOf("x")).want(t, 409, "keyframe_needed")
	})
}

// Claim: several agents are recorded in a cut and rolled back to it together.
func TestCuts(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		a := serve(t, simtest.StartCluster(t, 1, simtest.InMemory), 0)
		for _, name := range []string{"crew/a", "crew/b"} {
			a.call("PUT", "/v1/state/"+name, "before").want(t, 201, "")
		}
		a.call("PUT", "/v1/cuts/monday", `{"prefix":"crew","label":"before the change"}`).want(t, 201, "")
		a.call("PUT", "/v1/state/crew/a", "after").want(t, 201, "")
		if got := a.call("GET", "/v1/cuts/monday", "").want(t, 200, ""); !strings.Contains(got.body, aged.Expand(`"agents":[{"agent":"crew/a","version":<v1>},{"agent":"crew/b","version":<v1>}]`)) {
			t.Errorf("the cut: %s", got.body)
		}
		if got := a.call("POST", "/v1/rollback-to/monday", `{"dry_run":true}`).want(t, 200, ""); !strings.Contains(got.body, `"dry_run":true`) {
			t.Errorf("the plan: %s", got.body)
		}
		a.call("POST", "/v1/rollback-to/monday", `{"reason":"test"}`).want(t, 200, "")
		if got := a.call("GET", "/v1/state/crew/a", ""); got.body != "before" {
			t.Errorf("rolled back to %q", got.body)
		}
		if got := a.call("GET", "/v1/cuts", "").want(t, 200, ""); !strings.Contains(got.body, `"cut":"monday"`) {
			t.Errorf("the list: %s", got.body)
		}
		a.call("DELETE", "/v1/cuts/monday", "").want(t, 204, "")
		a.call("GET", "/v1/cuts/monday", "").want(t, 404, "not_found")
	})
}

// Claim: a transaction that is started over HTTP collects the votes of its agents' owners, wherever
// they run, and responds with the decision.
func TestTransactions(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 1, simtest.InMemory)
		a := serve(t, c, 0)
		claim, err := c.Client().Agent("x").Claim(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() {
			ended <- claim.Participate(ctx, client.Participant{
				Prepare: func(_ context.Context, r client.TxnRequest) ([]byte, error) {
					if string(r.Payload) == "no" {
						return nil, client.VoteNo("not today")
					}
					return r.Payload, nil
				},
			})
		}()
		if got := a.call("POST", "/v1/transactions", `{"participants":[{"agent":"x","payload":"yes"}]}`).want(t, 200, ""); !strings.Contains(got.body, `"state":"COMMITTED"`) {
			t.Errorf("decided: %s", got.body)
		}
		if got := a.call("POST", "/v1/transactions", `{"participants":[{"agent":"x","payload":"no"}]}`).want(t, 409, "txn_aborted"); !strings.Contains(got.body, "not today") {
			t.Errorf("refused: %s", got.body)
		}
		a.call("GET", "/v1/transactions", "").want(t, 200, "")
		a.call("GET", "/v1/transactions/nothing", "").want(t, 404, "not_found")
		if got := a.call("GET", "/v1/state/x", ""); got.body != "yes" {
			t.Errorf("the state is %q", got.body)
		}
		cancel()
		<-ended
	})
}

// Claim: the reports in an instance's renewals appear as its health, and an operator can resolve an
// unknown effect.
func TestHealthAndResolve(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 1, simtest.InMemory)
		a := serve(t, c, 0)
		a.call("PUT", "/v1/state/x", "1").want(t, 201, "")
		lease := a.lease("60000")
		var h held
		a.call("POST", "/v1/claims/x?lease="+lease, "").want(t, 200, "").decode(t, &h)
		a.call("POST", "/v1/renew", fmt.Sprintf(`{"leases":[%q],"reports":[{"lease":%q,"agent":"x","steps":7,"waits_for":"rain","metrics":{"depth":1.5}}]}`, lease, lease)).want(t, 200, "")
		c.Eventually("the report is seen", func() error {
			got := a.call("GET", "/v1/health?prefix=x", "").want(t, 200, "")
			if !strings.Contains(got.body, `"steps":7`) || !strings.Contains(got.body, `"waits_for":"rain"`) || !strings.Contains(got.body, `"depth":1.5`) || !strings.Contains(got.body, `"role":"owner"`) {
				return fmt.Errorf("health: %s", got.body)
			}
			return nil
		})
		a.call("POST", "/v1/effects/x?id=pay", "", "Hawser-Fence: "+h.Fence).want(t, 200, "")
		a.call("POST", "/v1/resolve/x", `{"id":"pay","state":"done","result":"receipt","reason":"the bank says so"}`).want(t, 409, "refused")
		a.call("POST", "/v1/resolve/x", `{"id":"pay","state":"done","result":"receipt","reason":"the bank says so","force":true}`).want(t, 200, "")
		for path, want := range map[string]string{"?id=pay": `"result":"receipt"`, "": `"id":"pay","state":"done"`} {
			if got := a.call("GET", "/v1/effects/x"+path, "").want(t, 200, ""); !strings.Contains(got.body, want) {
				t.Errorf("effects%s: %s", path, got.body)
			}
		}
	})
}

// Claim: one call lists everything that waits for a person: an effect whose process is gone, a
// question to an agent that no process runs, a durable run that has asked a question, and a
// quarantined agent. Work that needs no person is not listed. Another call lists the history.
func TestWaitingAndHistory(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 1, simtest.InMemory)
		a := serve(t, c, 0)
		for _, name := range []string{"crew/buyer", "crew/mad", "crew/poet", "crew/well"} {
			a.call("PUT", "/v1/state/"+name, "{}").want(t, 201, "")
		}
		a.call("PUT", "/v1/state/runs/order-17", "{}", "Hawser-Label: run=waiting").want(t, 201, "")
		a.call("PUT", "/v1/state/runs/order-18", "{}", "Hawser-Label: run=done").want(t, 201, "")
		a.call("PUT", "/v1/quarantine/crew/mad", `{"reason":"it loops"}`).want(t, 204, "")
		a.call("POST", "/v1/messages/crew/poet", "A title?\nSoon.", "Hawser-Label: hawser.answer-to=crew%2Fwell").want(t, 201, "")
		a.call("POST", "/v1/messages/crew/well", "no question").want(t, 201, "")
		lease := a.lease("60000")
		var h held
		a.call("POST", "/v1/claims/crew/buyer?lease="+lease, "").want(t, 200, "").decode(t, &h)
		for _, policy := range []string{"ask", "retry"} {
			a.call("POST", "/v1/effects/crew/buyer?id=pay-"+policy+"&policy="+policy, "", "Hawser-Fence: "+h.Fence).want(t, 200, "")
		}
		list := func(query string) (found []string, next string) {
			var got waitingList
			a.call("GET", "/v1/waiting?"+query, "").want(t, 200, "").decode(t, &got)
			for _, w := range got.Waiting {
				found = append(found, strings.TrimSpace(fmt.Sprint(w.Kind, " ", w.Agent, " ", w.ID, w.Text)))
			}
			return found, got.Next
		}
		want := []string{"quarantine crew/mad", "message crew/poet A title?...", "question runs/order-17"}
		if found, _ := list(""); !slices.Equal(found, want) {
			t.Errorf("while the buyer runs: %q", found)
		}
		a.call("DELETE", "/v1/leases/"+lease, "").want(t, 204, "")
		want = append([]string{"effect crew/buyer pay-ask"}, want...)
		if found, _ := list(""); !slices.Equal(found, want) {
			t.Errorf("after its end: %q", found)
		}
		if found, next := list("prefix=crew&limit=2"); !slices.Equal(found, want[:2]) || next == "" {
			t.Errorf("a page: %q, %q", found, next)
		} else if found, _ := list("prefix=crew&page=" + next); !slices.Equal(found, want[2:3]) {
			t.Errorf("the next page: %q", found)
		}

		c.Eventually("the history tells of the quarantine", func() error {
			got := a.call("GET", "/v1/cluster/history?since=1h&agent=crew/&limit=1", "").want(t, 200, "")
			if !strings.Contains(got.body, `"kind":"DECISION"`) || !strings.Contains(got.body, "it loops") {
				return errors.New(got.body)
			}
			return nil
		})
		a.call("GET", "/v1/cluster/history?since=yesterday", "").want(t, 400, "invalid")
		if got := a.call("GET", "/v1/audit?limit=1", "").want(t, 200, ""); strings.Count(got.body, `"sequence"`) > 1 {
			t.Errorf("one entry of the audit trail: %s", got.body)
		}
		a.call("DELETE", "/v1/agents/crew/mad", "", "Hawser-Instance: alice@console").want(t, 204, "")
		if got := a.call("GET", "/v1/audit", "").want(t, 200, ""); !strings.Contains(got.body, "alice@console") {
			t.Errorf("the audit trail does not say who deleted: %s", got.body)
		}
	})
}

type waitingList struct {
	Waiting  []struct{ Kind, Agent, ID, Text string }
	Next     string
	LookedTo string `json:"looked_to"`
}

// Claim: a page of waiting items reports how far the node scanned, even if the page is empty, and
// the next page continues from that position. Method: a node scans 5,000 agents per page, and only
// agent 5,001 has a question.
func TestWaiting_ReportsScanPosition(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 1, simtest.InMemory)
		a, conn := serve(t, c, 0), c.Client()
		for first := 0; first < 5000; first += 50 {
			var saves []client.Saving
			for i := range 50 {
				saves = append(saves, client.SaveOf(conn.Agent(fmt.Sprintf("crew/%04d", first+i)), []byte("{}")))
			}
			if _, err := conn.SaveAll(t.Context(), saves...); err != nil {
				t.Fatal(err)
			}
		}
		for _, name := range []string{"runs/1", "runs/2"} {
			a.call("PUT", "/v1/state/"+name, "{}", "Hawser-Label: run=waiting").want(t, 201, "")
		}
		var rest, lookedTo string
		for w, err := range conn.Waiting(t.Context(), "", client.From(&rest), client.Looked(func(to string) bool { lookedTo = to; return false })) {
			t.Fatalf("the list went on to %+v, %v", w, err)
		}
		if lookedTo != "crew/4999" {
			t.Errorf("looked to %q", lookedTo)
		}
		var first, last waitingList
		a.call("GET", "/v1/waiting?limit=1&page="+rest, "").want(t, 200, "").decode(t, &first)
		a.call("GET", "/v1/waiting?page="+first.Next, "").want(t, 200, "").decode(t, &last)
		if len(first.Waiting) != 1 || first.LookedTo != "runs/1" || len(last.Waiting) != 1 || last.LookedTo != "" || last.Next != "" {
			t.Errorf("the next pages: %+v, %+v", first, last)
		}
	})
}

// Claim: a person can answer the question of a durable run, and a worker then finds that run. A
// person can also answer a question to an agent that no process runs. The rest of each state is
// preserved exactly.
func TestAnswers(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		a := serve(t, simtest.StartCluster(t, 1, simtest.InMemory), 0)
		const run = `{"input":[9007199254740993],"questions":{"Ship?":{"choices":["yes",2.50],"kind":"program"},"Why?":{}},"steps":{"pay":{"result":1.0}},"workflow":"order"}`
		a.call("PUT", "/v1/state/runs/17", run, "Hawser-Label: run=waiting", "Hawser-Label: workflow=order").want(t, 201, "")
		for _, step := range []struct {
			body   string
			status int
			code   string
		}{
			{`{"question":"Ship?","answer":"maybe"}`, 400, "invalid"},
			{`{"question":"Ship?"}`, 400, "invalid"},
			{`{"answer":"yes"}`, 400, "invalid"},
			{`{"question":"When?","answer":"yes"}`, 404, "not_found"},
			{`{"question":"Ship?","answer":2.50}`, 204, ""},
			{`{"question":"Ship?","answer":2.50}`, 404, "not_found"},
		} {
			a.call("POST", "/v1/answers/runs/17", step.body).want(t, step.status, step.code)
		}
		want := strings.Replace(run, `{"choices":["yes",2.50],"kind":"program"}`, `{"answer":2.50,"kind":"program"}`, 1)
		if got := a.call("GET", "/v1/state/runs/17", "").want(t, 200, ""); got.body != want {
			t.Errorf("the run is %s", got.body)
		}
		if got := a.call("GET", "/v1/versions/runs/17?label=run=open&label=workflow=order", "").want(t, 200, ""); !strings.Contains(got.body, aged.Expand(`"version":<v2>`)) {
			t.Errorf("no worker finds it: %s", got.body)
		}

		a.call("PUT", "/v1/state/runs/18", run).want(t, 201, "")
		a.call("POST", "/v1/answers/runs/18", `{"question":"Why?","answer":"so"}`).want(t, 204, "")

		for _, name := range []string{"asker", "poet"} {
			a.call("PUT", "/v1/state/"+name, name).want(t, 201, "")
		}
		a.call("POST", "/v1/messages/poet", "A title?", "Hawser-Label: hawser.answer-to=asker").want(t, 201, "")
		a.call("POST", "/v1/answers/poet", `{"message":<m7>,"answer":"x"}`).want(t, 404, "not_found")
		a.call("POST", "/v1/answers/poet", `{"message":<m1>,"answer":"Rope"}`).want(t, 204, "")
		if got := a.call("GET", "/v1/messages/asker", "").want(t, 200, ""); !strings.Contains(got.body, `"payload":"Rope"`) {
			t.Errorf("the asker has %s", got.body)
		}
		if got := a.call("GET", "/v1/state/poet", "").want(t, 200, ""); got.body != "poet" {
			t.Errorf("the poet is %q", got.body)
		}
		a.call("PUT", "/v1/state/poet", "free").want(t, 201, "") // a write without a fence still succeeds after the question was answered
	})
}
