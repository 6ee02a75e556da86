// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/app/jsonview"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

func (a *api) wantInbox(query string, want ...string) []jsonview.Message {
	a.t.Helper()
	var out struct{ Messages []jsonview.Message }
	a.call("GET", "/v1/messages/chat/x?"+query, "").want(a.t, 200, "").decode(a.t, &out)
	var got []string
	for _, m := range out.Messages {
		got = append(got, m.Labels["name"])
	}
	if !slices.Equal(got, want) {
		a.t.Fatalf("%s: got the messages %q, want %q", query, got, want)
	}
	return out.Messages
}

// sendNamed sends the agent "chat/x" n messages, whose labels contain name and their position.
func sendNamed(t *testing.T, c *client.Client, name string, n int) {
	t.Helper()
	for i := range n {
		labels := map[string]string{"name": fmt.Sprint(name, i)}
		if name != "task" {
			labels["hawser.answers"] = hawser.MessageID{Session: hawser.NewSessionID(), Sequence: 1}.String()
		}
		if _, err := c.Send(t.Context(), "chat/x", []byte("hawser.answers"), client.Labels(labels), client.CreateRecipient()); err != nil {
			t.Error(err)
		}
	}
}

func TestReceive_LimitAndAnswers(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		cluster := simtest.StartCluster(t, 1, simtest.InMemory)
		a, c := serve(t, cluster, 0), cluster.Client()
		sendNamed(t, c, "task", 20)
		a.wantInbox("limit=2", "task0", "task1")
		a.wantInbox("answers=true")
		sendNamed(t, c, "early", 2)
		sendNamed(t, c, "task", 1)
		early := a.wantInbox("answers=true", "early0", "early1")
		a.wantInbox(fmt.Sprint("answers=true&after=", early[0].Number), "early1")
		a.wantInbox("answers=true&limit=1", "early0")

		go func() {
			time.Sleep(time.Second)
			sendNamed(t, c, "task", 1)
			time.Sleep(time.Second)
			sendNamed(t, c, "late", 1)
		}()
		late := a.wantInbox(fmt.Sprint("answers=true&wait_ms=60000&after=", early[1].Number), "late0")

		a.call("PUT", "/v1/cuts/before", `{"prefix": "chat"}`).want(t, 201, "")
		x := c.Agent("chat/x")
		if _, err := x.Restore(t.Context()); err != nil {
			t.Fatal(err)
		}
		if _, err := x.Save(t.Context(), nil, client.Consume(early[0].Number, early[1].Number, late[0].Number)); err != nil {
			t.Fatal(err)
		}
		a.wantInbox("answers=true")
		if _, err := c.RollbackTo(t.Context(), "before"); err != nil {
			t.Fatal(err)
		}
		a.wantInbox("answers=true", "early0", "early1", "late0")
	})
}

func TestQueues_ClaimLimitsItsContent(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		cluster := simtest.StartCluster(t, 1, simtest.InMemory)
		a := serve(t, cluster, 0)
		a.call("PUT", "/v1/state/chat/x", "12345").want(t, 201, "")
		sendNamed(t, cluster.Client(), "task", 3)
		for _, size := range []int{4, 5} {
			got := a.claimDue(dueBody(1, fmt.Sprintf(`, "serve": true, "max_messages": 2, "max_state": %d`, size)), 1).Claims[0]
			if len(got.Messages) != 2 {
				t.Errorf("got %d messages, want 2", len(got.Messages))
			}
			if hasState := got.State != nil; hasState != (size == 5) {
				t.Errorf("max_state %d: the claim has a state of 5 bytes: %t", size, hasState)
			}
			a.call("DELETE", "/v1/leases/"+got.Lease, "").want(t, 204, "")
		}
	})
}
