// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	mathrand "math/rand/v2"
	"slices"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/tag"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/codec/record"
)

const chatsPerUser = 20

// BenchmarkTagQuery reads a user's 20 chats, alternately from a node with 1,000 agents and a node with
// 1,000,000, and reports the ratio of the medians. The user is one of 50, or any user. A busy machine
// preempts the longer read more often, which distorts the 10th percentile less than the median.
func BenchmarkTagQuery(b *testing.B) {
	sizes := []int{1_000, 1_000_000}
	clusters := []*hawsertest.Cluster{taggedChats(b, sizes[0]), taggedChats(b, sizes[1])}
	awaitCompactions(b, cluster.Machine(clusters[1].Node(0)))
	run := func(layer string, users int, page func(context.Context, *hawsertest.Cluster, string) (int, error)) {
		b.Run(fmt.Sprint(layer, "/users=", users), func(b *testing.B) {
			var took [2][]time.Duration
			for b.Loop() {
				for i, c := range clusters {
					user, began := fmt.Sprint("user=", mathrand.IntN(min(users, sizes[i]/chatsPerUser))), time.Now()
					if found, err := page(b.Context(), c, user); err != nil || found != chatsPerUser {
						b.Fatalf("found %d agents: %v", found, err)
					}
					took[i] = append(took[i], time.Since(began))
				}
			}
			slices.Sort(took[0])
			slices.Sort(took[1])
			b.ReportMetric(float64(took[0][b.N/2]), "ns/small")
			b.ReportMetric(float64(took[1][b.N/2])/float64(took[0][b.N/2]), "large/small")
			b.ReportMetric(float64(took[1][b.N/10])/float64(took[0][b.N/10]), "p10-large/small")
		})
	}
	for _, users := range []int{50, sizes[1] / chatsPerUser} {
		run("machine", users, machinePage)
		run("client", users, clientPage)
	}
}

// taggedChats returns a flushed node whose agents have random names and one tag each.
func taggedChats(b *testing.B, agents int) *hawsertest.Cluster {
	b.Helper()
	const callers = 500
	c, state := hawsertest.StartCluster(b, 1), []byte("{}")
	content := record.EncodeKeyframe(state)
	var group errgroup.Group
	for first := range callers {
		group.Go(func() error {
			for i := first; i < agents; i += callers {
				id := hawser.AgentID{Namespace: hawser.DefaultNamespace, Name: fmt.Sprintf("chat/%016x", mathrand.Uint64())}
				tags := &table.Tags{List: []string{fmt.Sprint("user=", i%(agents/chatsPerUser))}}
				res, err := cluster.Submit(b.Context(), c.Node(0), &history.Save{Agent: id, SHA256: sha256.Sum256(state), Content: content, Tags: tags})
				if err = errors.Join(err, res.Err); err != nil {
					return err
				}
			}
			return nil
		})
	}
	if err := errors.Join(group.Wait(), cluster.Machine(c.Node(0)).Flush()); err != nil {
		b.Fatal(err)
	}
	return c
}

// awaitCompactions returns once no compaction has ended for 15 s. The backlog of a bulk load slows
// every read.
func awaitCompactions(b *testing.B, m *fsm.Machine) {
	b.Helper()
	const timeout = 10 * time.Minute
	for count, began := int64(-1), time.Now(); time.Since(began) < timeout; time.Sleep(15 * time.Second) {
		now, err := m.Metrics()
		if err != nil {
			b.Fatal(err)
		}
		if now.Compactions == count {
			return
		}
		count = now.Compactions
	}
	b.Fatalf("the engine is still compacting after %v", timeout)
}

func machinePage(_ context.Context, c *hawsertest.Cluster, user string) (found int, err error) {
	v, err := cluster.Machine(c.Node(0)).View()
	if err != nil {
		return 0, err
	}
	defer v.Close()
	q := tag.Query{Namespace: hawser.DefaultNamespace, Prefixes: []string{"chat"}, Tags: []string{user}}
	_, err = q.Find(v.Snap, func(name string) (bool, error) {
		found++
		_, err := v.Agent(hawser.AgentID{Namespace: q.Namespace, Name: name})
		return true, err
	})
	return found, err
}

func clientPage(ctx context.Context, c *hawsertest.Cluster, user string) (found int, err error) {
	for _, err = range c.Client().Agents(ctx, "chat", client.HasTags(user), client.Limit(chatsPerUser)) {
		found++
	}
	return found, err
}

// BenchmarkTaggedSave saves 1 KiB to one node, in turn without tags, with three tags that the agent
// keeps, and with the same three tags in every request. It reports the ratios of the medians.
func BenchmarkTaggedSave(b *testing.B) {
	c, state := hawsertest.StartCluster(b, 1).Client(), make([]byte, 1<<10)
	_, _ = rand.Read(state) // never fails
	tags := client.Tags("user=anna", "customer=acme", "status=idle")
	agents, options := []*client.Agent{c.Agent("none"), c.Agent("kept"), c.Agent("sent")}, [][]client.SaveOption{nil, nil, {tags}}
	if _, err := agents[1].Save(b.Context(), state, tags); err != nil {
		b.Fatal(err)
	}
	var took [3][]time.Duration
	for b.Loop() {
		_, _ = rand.Read(state[:16])
		for i, a := range agents {
			began := time.Now()
			if _, err := a.Save(b.Context(), state, options[i]...); err != nil {
				b.Fatal(err)
			}
			took[i] = append(took[i], time.Since(began))
		}
	}
	median := func(i int) float64 { return float64(slices.Sorted(slices.Values(took[i]))[b.N/2]) }
	b.ReportMetric(median(0), "ns/none")
	b.ReportMetric(median(1)/median(0), "kept/none")
	b.ReportMetric(median(2)/median(0), "sent/none")
}
