// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package activity_test

import (
	"slices"
	"testing"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/app/activity"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// saveClaimed saves an agent under a claim, and releases the claim.
func saveClaimed(t *testing.T, c *client.Client, name string, options ...client.SaveOption) {
	t.Helper()
	own, err := c.Agent(name).Claim(t.Context())
	must(t, err)
	_, err = own.Save(t.Context(), []byte("{}"), options...)
	must(t, err)
	must(t, own.Release(t.Context()))
}

func TestStatusOf(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 1, simtest.InMemory).Client()
		check := func(name string, want activity.Status) {
			t.Helper()
			a, err := c.Agent(name).Show(t.Context())
			must(t, err)
			r, err := activity.NewReader(t.Context(), c)
			must(t, err)
			if got, err := r.StatusOf(t.Context(), a); err != nil || got != want {
				t.Errorf("%s with %v is %q, %v; want %q", name, a.Version.Labels, got, err, want)
			}
		}

		type labels = map[string]string
		for _, test := range []struct {
			labels labels
			want   activity.Status
		}{
			{labels{"run": "open"}, activity.Crashed},
			{labels{"run": "open", "question": "Ship it?"}, activity.Running}, // the console has answered
			{labels{"run": "waiting", "question": "The run was set aside: 5 processes"}, activity.Crashed},
			{labels{"run": "waiting", "question": "Retry?", "question_kind": "crashed"}, activity.Crashed},
			{labels{"run": "waiting", "question": "The run has failed: no", "question_kind": "program"}, activity.Waiting},
			{labels{"run": "cancelled"}, activity.Cancelled},
			{labels{"run": "unknown"}, ""},
		} {
			saveClaimed(t, c, "runs/1", client.Labels(test.labels), client.Overwrite())
			check("runs/1", test.want)
		}
		save(t, c, "runs/queued", client.Label("run", "open"))
		check("runs/queued", activity.Running)
		for status, want := range map[string]activity.Status{"pending": activity.Running, "completed": activity.Done, "failed": activity.Failed} {
			save(t, c, "shop/runs/"+status, lines, client.Label("workflow", "order"), client.Label("status", status))
			check("shop/runs/"+status, want)
		}
		save(t, c, "shop/runs/hook", lines, client.Labels(labels{"workflow": "order", "status": "running", "waiting": "true"}))
		check("shop/runs/hook", activity.Waiting)

		save(t, c, "server/threads/"+uuid(1), client.Tags("status:error"))
		save(t, c, "langgraph/"+uuid(1), checkpoint)
		save(t, c, "langgraph/"+uuid(1)+"/tools:1", checkpoint)
		save(t, c, "langgraph/"+uuid(2), checkpoint)
		check("langgraph/"+uuid(1), activity.Failed)
		check("langgraph/"+uuid(1)+"/tools:1", "")
		check("langgraph/"+uuid(2), activity.Done)
	})
}

// Claim: the list of failures contains stateless runs, also those of the server of 0.4.0.
func TestList_FailedStatelessRuns(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 1, simtest.InMemory).Client()
		for i, state := range []string{`{"status": "error"}`, `{"status": "idle"}`, `{"status": 5}`, "\xff"} {
			_, err := c.Agent("server/threads/"+uuid(i)).Save(t.Context(), []byte(state), client.Tags("stateless"))
			must(t, err)
		}
		save(t, c, "server/threads/"+uuid(8), client.Tags("stateless", "stateless:idle", "stateless-status:idle"))
		save(t, c, "server/threads/"+uuid(9), client.Tags("stateless", "stateless:idle", "stateless-status:error"))
		want := []string{"server/threads/" + uuid(9) + " langgraph-server failed", "server/threads/" + uuid(0) + " langgraph-server failed"}
		if got := listAll(t, newLister(t), c, activity.Query{Limit: 10, Status: activity.Failed}); !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
