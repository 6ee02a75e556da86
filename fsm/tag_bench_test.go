// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/tag"
	"github.com/hawserdb/hawser/internal/codec/record"
)

const chatsPerUser = 20

// BenchmarkTagQuery reads and describes a user's 20 chats, alternately among 1,000 and 1,000,000
// agents, and reports the ratio of the medians. The user is one of 50, or any user.
func BenchmarkTagQuery(b *testing.B) {
	sizes := []int{1_000, 1_000_000}
	machines := []*fsm.Machine{taggedChats(b, sizes[0]), taggedChats(b, sizes[1])}
	awaitCompactions(b, machines[1])
	for _, active := range []int{50, sizes[1] / chatsPerUser} {
		b.Run(fmt.Sprint("users=", active), func(b *testing.B) {
			rng := rand.New(rand.NewPCG(1, 2))
			var took [2][]time.Duration
			for b.Loop() {
				for i, m := range machines {
					began := time.Now()
					firstPage(b, m, rng.IntN(min(active, sizes[i]/chatsPerUser)))
					took[i] = append(took[i], time.Since(began))
				}
			}
			slices.Sort(took[0])
			slices.Sort(took[1])
			b.ReportMetric(float64(took[0][b.N/2]), "ns/small")
			b.ReportMetric(float64(took[1][b.N/2])/float64(took[0][b.N/2]), "large/small")
		})
	}
}

// taggedChats returns a flushed machine whose agents have random names and one tag each.
func taggedChats(b *testing.B, agents int) *fsm.Machine {
	b.Helper()
	d := newDriver(b, open(b, b.TempDir(), fsm.Options{}))
	d.apply(&fsm.RaiseLevel{Level: fsm.MaxLevel})
	rng, content, saves := rand.New(rand.NewPCG(3, 4)), record.EncodeKeyframe([]byte("{}")), make([]fsm.Command, 500)
	for first := 0; first < agents; first += len(saves) {
		for i := range saves {
			tags := &table.Tags{List: []string{fmt.Sprint("user=", (first+i)%(agents/chatsPerUser))}}
			saves[i] = &history.Save{Agent: agentID(fmt.Sprintf("chat/%016x", rng.Uint64())), Content: content, Tags: tags}
		}
		d.apply(saves...)
	}
	if err := d.m.Flush(); err != nil {
		b.Fatal(err)
	}
	return d.m
}

// awaitCompactions returns once no compaction has ended for 15 s. The backlog of a bulk load slows
// every read.
func awaitCompactions(b *testing.B, m *fsm.Machine) {
	b.Helper()
	before, err := m.Metrics()
	for err == nil {
		time.Sleep(15 * time.Second)
		count := before.Compactions
		if before, err = m.Metrics(); err == nil && before.Compactions == count {
			return
		}
	}
	b.Fatal(err)
}

func firstPage(b *testing.B, m *fsm.Machine, user int) {
	b.Helper()
	v, err := m.View()
	if err != nil {
		b.Fatal(err)
	}
	defer v.Close()
	q, found := tag.Query{Namespace: hawser.DefaultNamespace, Prefixes: []string{"chat"}, Tags: []string{fmt.Sprint("user=", user)}}, 0
	if _, err := q.Find(v.Snap, func(name string) (bool, error) {
		found++
		_, err := v.Agent(agentID(name))
		return true, err
	}); err != nil || found != chatsPerUser {
		b.Fatalf("found %d agents: %v", found, err)
	}
}
