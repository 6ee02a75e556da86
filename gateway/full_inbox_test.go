// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/app/jsonview"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

func dropOldest(t *testing.T, a *client.Agent) {
	t.Helper()
	cp, err := a.Restore(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if err := a.DropMessage(t.Context(), cp.Messages[0].Number, client.Drop{Reason: "a test"}); err != nil {
		t.Fatal(err)
	}
}

// A step that was given up is listed, outlasts a failover, and is due once its messages fit.
func TestQueues_StepWaitsForAnInbox(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		cluster := simtest.StartCluster(t, 3, simtest.InMemory)
		a, c := serve(t, cluster, (cluster.Leader()+1)%3), cluster.Client()
		filler := c.Agent("filler")
		messages := slices.Repeat([]client.SaveOption{client.Emit("hub", nil, client.CreateRecipient())}, hawser.MaxEmitted)
		for range hawser.MaxInbox / hawser.MaxEmitted {
			if _, err := filler.Save(t.Context(), nil, messages...); err != nil {
				t.Fatal(err)
			}
		}
		sendNamed(t, c, "task", 1)
		due := a.claimDue(dueBody(1, `, "serve": true`), 1).Claims[0]
		var refusal struct{ Inbox json.RawMessage }
		save := fmt.Sprintf(`{"agent": "chat/x", "size": 2, "fence": %q, "send": [{"agent": "hub", "payload": "abc"}, {"agent": "filler"}, {"agent": "hub", "labels": {"k": "v"}}]}`, due.Fence)
		a.call("POST", "/v1/save-all", save+"\n{}", "Inbox-Wait: false").want(t, 429, "overloaded").decode(t, &refusal)
		if want := `{"agent":"hub","messages":2,"bytes":5}`; string(refusal.Inbox) != want {
			t.Fatalf("the refusal describes the inbox as %s, want %s", refusal.Inbox, want)
		}
		body := fmt.Sprintf(`{"agent": "chat/x", "fence": %q, "inbox": %s}`, due.Fence, refusal.Inbox)
		a.call("POST", "/v1/queues/postpone", strings.Replace(body, `"messages":2`, `"messages":101`, 1)).want(t, 400, "invalid")
		a.call("POST", "/v1/queues/postpone", body).want(t, 204, "")
		a.call("DELETE", "/v1/leases/"+due.Lease, "").want(t, 204, "")

		var list struct{ Waiting []jsonview.Waiting }
		a.call("GET", "/v1/waiting", "").want(t, 200, "").decode(t, &list)
		if len(list.Waiting) != 1 || list.Waiting[0].Kind != "inbox" || list.Waiting[0].ID != "hub" {
			t.Errorf("got the waiting items %+v, want the inbox of hub", list.Waiting)
		}
		cluster.KillLeader()
		time.Sleep(10 * time.Second)
		dropOldest(t, c.Agent("hub"))
		a.claimDue(dueBody(1, `, "wait_ms": 30000`), 0)
		dropOldest(t, c.Agent("hub"))
		if got := a.claimDue(dueBody(1, `, "wait_ms": 1000`), 1).Claims[0].Failures; got != 0 {
			t.Errorf("got %d failures, want 0", got)
		}
	})
}
