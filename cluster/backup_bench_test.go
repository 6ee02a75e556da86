// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/backupstore"
)

var (
	incrementEvery   = flag.Duration("increments.every", 5*time.Second, "time between two increments in BenchmarkIncrement_Saves")
	incrementClients = flag.Int("increments.clients", 1, "number of clients in BenchmarkIncrement_Saves")
)

// timedPlace records the periods in which nodes write increments. A period starts with the listing
// before the increment, and ends with the listing after the node has read the file back.
type timedPlace struct {
	backupstore.Directory

	// periods is shared by all nodes, and mu guards it and the other fields.
	mu        *sync.Mutex
	periods   *[][2]time.Time
	listed    time.Time
	isWriting bool
}

func (p *timedPlace) ListSince(ctx context.Context, name string) ([]backupstore.File, error) {
	p.mu.Lock()
	if p.isWriting {
		*p.periods = append(*p.periods, [2]time.Time{p.listed, time.Now()})
	}
	p.listed, p.isWriting = time.Now(), false
	p.mu.Unlock()
	return p.Directory.ListSince(ctx, name)
}

func (p *timedPlace) Create(ctx context.Context, name string) (backupstore.Upload, error) {
	f, _ := backupstore.NewFile(name, 0)
	p.mu.Lock()
	p.isWriting = f.IsIncrement()
	p.mu.Unlock()
	return p.Directory.Create(ctx, name)
}

// BenchmarkIncrement_Saves reports the p99 latency of the saves that overlap an increment, divided by
// that of the other saves. Three nodes run in this process, and the clients save 1 KiB to a thousand
// agents without a pause. Each iteration lasts for one interval between increments.
func BenchmarkIncrement_Saves(b *testing.B) {
	var mu sync.Mutex
	var periods, saves [][2]time.Time
	dir := backupstore.Directory(b.TempDir())
	c := hawsertest.StartCluster(b, 3, hawsertest.WithConfig(func(cfg *cluster.Config) {
		cfg.Backup = cluster.Backup{To: &timedPlace{Directory: dir, mu: &mu, periods: &periods}, Every: time.Hour, IncrementalEvery: *incrementEvery}
	}))
	var isDone atomic.Bool
	var clients sync.WaitGroup
	for i := range *incrementClients {
		clients.Go(func() {
			var own [][2]time.Time
			state, random := make([]byte, 1024), rand.NewChaCha8([32]byte{byte(i)})
			for n := i; !isDone.Load(); n += *incrementClients {
				_, _ = random.Read(state)
				begun := time.Now()
				if _, err := c.Client().Agent(fmt.Sprint("bench/", n%1000)).Save(b.Context(), state, client.Overwrite()); err != nil {
					b.Error(err)
					return
				}
				own = append(own, [2]time.Time{begun, time.Now()})
			}
			mu.Lock()
			defer mu.Unlock()
			saves = append(saves, own...)
		})
	}
	time.Sleep(*incrementEvery) // the nodes write the full archive
	measured := time.Now()
	for b.Loop() {
		time.Sleep(*incrementEvery)
	}
	isDone.Store(true)
	clients.Wait()
	mu.Lock()
	defer mu.Unlock()
	latencies := map[bool][]time.Duration{}
	for _, save := range saves {
		overlaps := slices.ContainsFunc(periods, func(p [2]time.Time) bool { return save[0].Before(p[1]) && p[0].Before(save[1]) })
		if save[0].After(measured) {
			latencies[overlaps] = append(latencies[overlaps], save[1].Sub(save[0]))
		}
	}
	if len(latencies[true]) == 0 || len(latencies[false]) == 0 {
		b.Fatalf("%d saves overlapped an increment, and %d did not; use a longer -benchtime", len(latencies[true]), len(latencies[false]))
	}
	p99 := func(d []time.Duration) float64 { return slices.Sorted(slices.Values(d))[len(d)*99/100].Seconds() }
	b.ReportMetric(float64(len(latencies[true])), "saves-during")
	b.ReportMetric(1000*p99(latencies[true]), "ms-p99-during")
	b.ReportMetric(1000*p99(latencies[false]), "ms-p99-between")
	b.ReportMetric(p99(latencies[true])/p99(latencies[false]), "x-p99-between")
}
