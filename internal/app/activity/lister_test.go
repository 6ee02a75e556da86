// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package activity_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc/metadata"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/app/activity"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Claim: after random saves, claims, deletes and undeletes, a cached catalog gives the same pages as a
// scan. It scans again only after an hour without a page.
func TestLister_CacheEqualsScan(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		cluster := simtest.StartCluster(t, 1, simtest.InMemory)
		c := cluster.Client()
		counted, lists := countLists(t, cluster)
		cached, scanning := newLister(t), newLister(t)
		cached.CacheAll()

		type agent struct {
			name    string
			options []client.SaveOption
		}
		agents := []agent{
			{"server/threads/" + uuid(1), []client.SaveOption{client.Tags("status:error")}},
			{"server/threads/" + uuid(1), []client.SaveOption{client.Tags("status:idle")}},
			{"langgraph/" + uuid(1), []client.SaveOption{checkpoint}},
			{"langgraph/" + uuid(1) + "/tools:1", []client.SaveOption{checkpoint}},
			{"claude/shop/1", []client.SaveOption{lines}},
			{"claude/shop/1/subagents/a", []client.SaveOption{lines}},
			{"runs/1", []client.SaveOption{client.Label("run", "done")}},
			{"runs/1", nil},
		}
		compare := func(after string) {
			t.Helper()
			time.Sleep(time.Second) // in virtual time, for the events to arrive
			for _, status := range []activity.Status{"", activity.Failed, activity.Running, activity.Crashed} {
				q := activity.Query{Limit: 2, Status: status}
				if got, want := listAll(t, cached, counted, q), listAll(t, scanning, c, q); !slices.Equal(got, want) {
					t.Fatalf("after %s, status %q:\n got %q\nwant %q", after, status, got, want)
				}
			}
		}
		rng := rand.New(rand.NewPCG(1, 2)) //nolint:gosec // the test is seeded
		isDeleted := map[string]bool{}
		for step := range 60 {
			a := agents[rng.IntN(len(agents))]
			_, err := c.Agent(a.name).Show(t.Context())
			switch isRemoval := rng.IntN(2) == 0; {
			case isRemoval && isDeleted[a.name]:
				_, err = c.Agent(a.name).Undelete(t.Context())
				isDeleted[a.name] = false
			case isRemoval && err == nil:
				err = c.Agent(a.name).Delete(t.Context(), client.Overwrite())
				isDeleted[a.name] = true
			default:
				_, err = c.Agent(a.name).Save(t.Context(), []byte("{}"), append(a.options, client.Overwrite())...)
				isDeleted[a.name] = false
			}
			must(t, err)
			compare(fmt.Sprint("step ", step, " on ", a.name))
		}
		own, err := c.Agent("runs/2").Claim(t.Context())
		must(t, err)
		_, err = own.Save(t.Context(), []byte("{}"), client.Label("run", "open"))
		must(t, err)
		compare("a worker's save")
		must(t, own.Release(t.Context()))
		compare("the end of the claim")
		if lists.Load() != 1 {
			t.Errorf("the cache has made %d scans, want 1", lists.Load())
		}

		cached.Age(time.Hour)
		time.Sleep(time.Minute)
		compare("an idle hour")
		if lists.Load() != 2 {
			t.Errorf("after an idle hour, the cache has made %d scans, want 2", lists.Load())
		}
	})
}

// Claim: a caller sees only what its current rules allow, also after another caller has filled the cache.
// A thread whose record it may not read has no status, and no read is rejected.
func TestLister_Roles(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 1, simtest.InMemory).Client()
		record, checkpoints := "server/threads/"+uuid(1), "langgraph/"+uuid(1)
		save(t, c, record, client.Tags("status:error"))
		saveClaimed(t, c, checkpoints, checkpoint)

		root, _, err := c.Access().CreateAdminToken(t.Context(), "root", 0)
		must(t, err)
		bob, _, err := c.Access().CreateToken(t.Context(), "bob", 0)
		must(t, err)
		asRoot := metadata.AppendToOutgoingContext(t.Context(), "authorization", "Bearer "+root)
		asBob := metadata.AppendToOutgoingContext(t.Context(), "authorization", "Bearer "+bob)
		must(t, c.Access().Enforce(asRoot, true))
		l := newLister(t)
		l.CacheAll()
		_, err = l.List(asRoot, c, activity.Query{Limit: 10})
		must(t, err)

		for prefix, want := range map[string]string{
			"langgraph": "1 " + checkpoints + " ",
			"server":    "1 " + record + " failed",
			"":          "1 " + record + " failed",
			"other":     "0",
			"lang":      "0",
		} {
			rule := client.AccessRule{Identity: "bob", Role: "read", Namespace: hawser.DefaultNamespace, Prefix: prefix}
			must(t, c.Access().Grant(asRoot, rule))
			page, err := l.List(asBob, c, activity.Query{Limit: 10})
			got := fmt.Sprint(page.Conversations)
			for _, item := range page.Items {
				got += fmt.Sprint(" ", item.Name, " ", item.Status)
			}
			if err != nil || got != want {
				t.Errorf("with the prefix %q: got %q, %v; want %q", prefix, got, err, want)
			}
			must(t, c.Access().Revoke(asRoot, rule))
		}
		time.Sleep(time.Minute) // a node writes rejected calls to the audit log in batches
		for entry, err := range c.Cluster().Audit(asRoot, client.AuditQuery{Refused: true}) {
			if err != nil || entry.Action == "Show" { // revoking a rule also ends the caller's watch
				t.Errorf("a read was rejected: %+v, %v", entry, err)
			}
		}
	})
}

// Claim: during the first scan, a page that allows a preview has the server's threads and is marked as
// incomplete. Any other page waits for the scan.
func TestLister_Preview(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		cluster := simtest.StartCluster(t, 1, simtest.InMemory)
		c := cluster.Client()
		for i, status := range []string{"status:error", "status:idle", "status:idle"} {
			save(t, c, "server/threads/"+uuid(i), client.Tags("listed:threads", status))
		}
		save(t, c, "sessions/1", lines)
		slow := beforeLists(t, cluster, func() { time.Sleep(2 * time.Second) }) // in virtual time
		l := newLister(t)
		l.CacheAll()
		for _, test := range []struct {
			query     activity.Query
			want      string
			isPreview bool
		}{
			{activity.Query{AllowPreview: true}, "server/threads/" + uuid(2), true},
			{activity.Query{AllowPreview: true, Status: activity.Failed}, "server/threads/" + uuid(0), true},
			{activity.Query{}, "sessions/1", false},
			{activity.Query{AllowPreview: true}, "sessions/1", false},
		} {
			test.query.Limit = 1
			page, err := l.List(t.Context(), slow, test.query)
			must(t, err)
			isWhole := page.IsComplete && page.Next.Name != ""
			if len(page.Items) != 1 || page.Items[0].Name != test.want || page.IsPreview != test.isPreview || isWhole == test.isPreview {
				t.Errorf("%+v: got %+v, want %s", test.query, page, test.want)
			}
		}
	})
}
