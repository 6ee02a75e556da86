// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway_test

import (
	"context"
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/app/jsonview"
)

type dueClaims struct {
	Time   int64 `json:"time_ms"`
	Claims []struct {
		Agent, Lease, Topic, Reason, Fence, Seen string
		Failures                                 int
		Version                                  jsonview.Version
		State                                    *string `json:"state_base64"`
		Messages                                 []jsonview.Message
	}
}

// dueBody returns the body of a request that claims due agents below the prefix "chat", with the
// given number of new lease ids.
func dueBody(leases int, more string) string {
	ids := make([]string, leases)
	for i := range ids {
		ids[i] = hawser.NewLeaseID().String()
	}
	list, _ := json.Marshal(ids) //nolint:errchkjson // encoding strings cannot fail
	return fmt.Sprintf(`{"prefix": "chat", "leases": %s, "ttl_ms": 60000%s}`, list, more)
}

func (a *api) claimDue(body string, want int) (out dueClaims) {
	a.t.Helper()
	got := a.call("POST", "/v1/queues/claim", body).want(a.t, 200, "")
	if got.decode(a.t, &out); len(out.Claims) != want {
		a.t.Fatalf("got %s, want %d claims", got.body, want)
	}
	return out
}

// awaitQueue waits until the only queue equals want, apart from its oldest wait.
func awaitQueue(c *hawsertest.Cluster, a *api, want jsonview.Queue) {
	a.t.Helper()
	want.Namespace, want.Prefix = hawser.DefaultNamespace, "chat"
	c.Eventually("the queue", func() error {
		var out struct{ Queues []jsonview.Queue }
		got := a.call("GET", "/v1/queues?prefix=chat", "").want(a.t, 200, "")
		if got.decode(a.t, &out); len(out.Queues) == 1 {
			if out.Queues[0].OldestWait = 0; out.Queues[0] == want {
				return nil
			}
		}
		return fmt.Errorf("got %s, want %+v", got.body, want)
	})
}

// A message creates an agent and wakes a call that waits at a follower. The claim is an ordinary
// claim, and a retry returns it again.
func TestQueues_MessageWakesAWaitingCall(t *testing.T) {
	c := hawsertest.StartCluster(t, 3)
	a := serve(t, c, (c.Leader()+1)%3)
	body, answered := dueBody(2, `, "serve": true, "wait_ms": 60000`), make(chan answer, 1)
	go func() {
		got, err := a.try(t.Context(), "POST", "/v1/queues/claim", body)
		if err != nil {
			t.Error(err)
		}
		answered <- got
	}()
	awaitQueue(c, a, jsonview.Queue{Served: true, WaitingWorkers: 1})
	a.call("POST", "/v1/messages/chat/ann", "hello").want(t, 404, "not_found")
	a.call("POST", "/v1/messages/chat/ann?create=true", "hello").want(t, 201, "")
	var first dueClaims
	got := <-answered
	if got.want(t, 200, "").decode(t, &first); len(first.Claims) != 1 {
		t.Fatalf("got %s, want one claim", got.body)
	}
	due := first.Claims[0]
	if due.Agent != "chat/ann" || due.Reason != "message" || due.State == nil || *due.State != "" || len(due.Messages) != 1 || first.Time < due.Version.CreatedAt.UnixMilli() {
		t.Fatalf("got %s", got.body)
	}
	if again := a.claimDue(body, 1).Claims[0]; again.Fence != due.Fence || again.Lease != due.Lease {
		t.Fatalf("the retry got %+v, want %+v", again, due)
	}
	awaitQueue(c, a, jsonview.Queue{Served: true, Running: 1})

	part := fmt.Sprintf(`{"agent": "chat/ann", "size": 2, "fence": %q, "if_match": <v1>, "consume": [<m1>], "labels": {"hawser.wake": "%d"}, "send": [{"agent": "chat/bob", "payload": "hi", "create": true}]}`,
		due.Fence, first.Time+time.Hour.Milliseconds())
	a.call("POST", "/v1/save-all", part+"\n{}").want(t, 201, "")
	a.call("DELETE", "/v1/leases/"+due.Lease, "").want(t, 204, "")
	awaitQueue(c, a, jsonview.Queue{Served: true, Due: 1, Sleeping: 1})
}

// Unserving a prefix removes its queue. The cluster has one node, because a follower retries if its
// leader is slow, and then does not know whether its first attempt has removed the queue.
func TestQueues_Unserve(t *testing.T) {
	c := hawsertest.StartCluster(t, 1)
	a := serve(t, c, 0)
	a.claimDue(dueBody(1, `, "serve": true`), 0)
	a.call("POST", "/v1/messages/chat/bob?create=true", "hi").want(t, 201, "")
	wake := fmt.Sprint("Hawser-Label: hawser.wake=", time.Now().AddDate(100, 0, 0).UnixMilli())
	a.call("PUT", "/v1/state/chat/ann", "{}", wake).want(t, 201, "")
	awaitQueue(c, a, jsonview.Queue{Served: true, Due: 1, Sleeping: 1})

	a.call("DELETE", "/v1/queues?prefix=chat", "").want(t, 204, "")
	a.call("DELETE", "/v1/queues?prefix=chat", "").want(t, 404, "not_found")
	c.Eventually("the removal of the queue", func() error {
		if got := a.call("GET", "/v1/queues", ""); got.body != `{"queues":[]}`+"\n" {
			return fmt.Errorf("got %s", got.body)
		}
		return nil
	})
}

// The first claim call with "serve": true finds the agents below its prefix that were already
// waiting. A postponed agent is due after its delay.
func TestQueues_ServeAndPostpone(t *testing.T) {
	c := hawsertest.StartCluster(t, 1)
	a := serve(t, c, 0)
	a.call("PUT", "/v1/state/chat/job", "state", "Hawser-Label: due=0").want(t, 201, "")
	a.claimDue(dueBody(1, ""), 0)
	due := a.claimDue(dueBody(1, `, "serve": true, "wake_label": "due"`), 1)
	job := due.Claims[0]
	if job.Reason != "wake" || *job.State != "c3RhdGU=" || job.Failures != 0 {
		t.Fatalf("got %+v", job)
	}
	postpone := fmt.Sprintf(`{"agent": "chat/job", "fence": %q, "delay_ms": 300}`, job.Fence)
	a.call("POST", "/v1/queues/postpone", postpone).want(t, 204, "")
	a.call("DELETE", "/v1/leases/"+job.Lease, "").want(t, 204, "")
	a.call("POST", "/v1/queues/postpone", postpone).want(t, 409, "fenced")
	if later := a.claimDue(dueBody(1, `, "wait_ms": 60000`), 1); later.Time < due.Time+300 || later.Claims[0].Failures != 1 {
		t.Fatalf("postponed at %d or later, and claimed again as %+v", due.Time, later)
	}
}

// A claim from a queue with its own wake label does not fence the agent, because programs that
// predate the cluster's index of due agents write without claims.
func TestQueues_WakeLabelDoesNotFence(t *testing.T) {
	c := hawsertest.StartCluster(t, 1)
	a := serve(t, c, 0)
	a.call("PUT", "/v1/state/chat/job", "state", "Hawser-Label: due=0").want(t, 201, "")
	a.claimDue(dueBody(1, `, "serve": true, "wake_label": "due"`), 1)
	a.call("PUT", "/v1/state/chat/job", "taken", `If-Match: "<v1>"`).want(t, 201, "")
}

// A caller that hangs up stops waiting, and gets no agent.
func TestQueues_CallerHangsUp(t *testing.T) {
	c := hawsertest.StartCluster(t, 1)
	a := serve(t, c, 0)
	ctx, hangUp := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() {
		_, err := a.try(ctx, "POST", "/v1/queues/claim", dueBody(1, `, "serve": true, "wait_ms": 60000`))
		ended <- err
	}()
	awaitQueue(c, a, jsonview.Queue{Served: true, WaitingWorkers: 1})
	if hangUp(); <-ended == nil {
		t.Fatal("the call returned before it was canceled")
	}
	awaitQueue(c, a, jsonview.Queue{Served: true})
	a.call("POST", "/v1/messages/chat/ann?create=true", "hello").want(t, 201, "")
	a.claimDue(dueBody(1, ""), 1)
}

func TestQueues_InvalidRequests(t *testing.T) {
	a := serve(t, hawsertest.StartCluster(t, 1), 0)
	lease := `"0123456789abcdef0123456789abcdef"`
	for _, body := range []string{
		dueBody(0, ""), dueBody(65, ""), dueBody(1, `, "wake_label": "due"`), dueBody(1, `, "wait_ms": -1`),
		dueBody(1, `, "queues": [{"topic": "a"}, {"topic": "a"}]`), dueBody(1, `, "queues": [{"topic": "a\u0000"}]`),
		`{"prefix": "", "leases": [` + lease + `]}`, `{"prefix": "a//b", "leases": [` + lease + `]}`,
		`{"prefix": "a", "leases": [` + lease + `, ` + lease + `]}`, `{"prefix": "a", "ttl_ms": 1, "leases": [` + lease + `]}`,
	} {
		a.call("POST", "/v1/queues/claim", body).want(t, 400, "invalid")
	}
	for _, body := range []string{`{"agent": "a"}`, `{"agent": "a", "fence": "0"}`, `{"agent": "a", "fence": "1", "delay_ms": 18446744073709551615}`} {
		a.call("POST", "/v1/queues/postpone", body).want(t, 400, "invalid")
	}
}
