// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package activity_test

import (
	"slices"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/app/activity"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: the filters select from all pages, with and without the cache, also if only a state has the name.
func TestList_Filters(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 1, simtest.InMemory).Client()
		saveState := func(name, state string, options ...client.SaveOption) {
			time.Sleep(time.Second) // in virtual time
			if _, err := c.Agent(name).Save(t.Context(), []byte(state), options...); err != nil {
				t.Fatal(err)
			}
		}
		saveState("server/threads/"+uuid(1), `{"graph_id":"Bücher"}`, client.Tags("status:idle"))
		saveState("mastra/runs/m", `["workflows","k",{"workflow_name":"reorder"}]`+"\n[]\n", lines)
		between := time.Now().Add(time.Second / 2)
		save(t, c, "server/threads/"+uuid(2), client.Tags("status:error", "graph_id=orders"))
		save(t, c, "runs/eu/17", client.Label("run", "done"), client.Label("workflow", "v4:shop:order"))
		save(t, c, "shop/runs/w", lines, client.Label("workflow", "workflow//./order//ship"), client.Label("status", "cancelled"))
		save(t, c, "sessions/a%2F%C3%BC", lines)

		untagged, tagged := "server/threads/"+uuid(1)+" langgraph-server done", "server/threads/"+uuid(2)+" langgraph-server failed"
		const mastra, durable = "mastra/runs/m mastra-run ", "runs/eu/17 durable done"
		cached := newLister(t)
		cached.CacheAll()
		for _, test := range []struct {
			query activity.Query
			want  []string
		}{
			{activity.Query{ID: "00000001-"}, []string{untagged}},
			{activity.Query{ID: "A/Ü"}, []string{"sessions/a%2F%C3%BC openai "}},
			{activity.Query{ID: "eu/1"}, []string{durable}},
			{activity.Query{ID: "runs/eu/17"}, []string{durable}},
			{activity.Query{ID: "runs"}, nil},
			{activity.Query{Workflow: "ORDER"}, []string{durable, tagged, mastra}},
			{activity.Query{Workflow: "bü"}, []string{untagged}},
			{activity.Query{Workflow: "ship"}, []string{"shop/runs/w workflow-sdk cancelled"}},
			{activity.Query{Workflow: "v4"}, nil},
			{activity.Query{Until: between}, []string{mastra, untagged}},
			{activity.Query{Workflow: "order", Since: between, Status: activity.Failed}, []string{tagged}},
		} {
			test.query.Limit = 1
			for _, lister := range []*activity.Lister{newLister(t), cached} {
				if got := listAll(t, lister, c, test.query); !slices.Equal(got, test.want) {
					t.Errorf("%+v:\n got %q\nwant %q", test.query, got, test.want)
				}
			}
		}
	})
}
