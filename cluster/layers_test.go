// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

//go:build unix

package cluster_test

import (
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/internal/rpc/mux"
)

// layerCallers is the number of concurrent callers in [BenchmarkSaveByLayer].
const layerCallers = 64

// BenchmarkSaveByLayer measures the CPU time of a save of 1 KiB in one process. Each layer includes
// the layers before it.
func BenchmarkSaveByLayer(b *testing.B) {
	b.Run("machines", benchmarkMachines)
	b.Run("log", func(b *testing.B) {
		c, leader := startLayers(b)
		measureSaves(b, c, leader, func(agent string, state []byte, head uint64) error {
			res, err := cluster.Submit(b.Context(), c.Node(leader), saveCommand(agent, state, head))
			return errors.Join(err, res.Err)
		})
	})
	b.Run("requests", func(b *testing.B) {
		c, leader := startLayers(b)
		var line mux.Client
		b.Cleanup(line.Wait)
		node := hawserv1.NewStateClient(plainConn(b, c, leader, grpc.WithUnaryInterceptor(line.Unary)))
		measureSaves(b, c, leader, func(agent string, state []byte, head uint64) error {
			_, err := node.Save(b.Context(), saveRequest(agent, state, head))
			return err
		})
	})
	b.Run("client", func(b *testing.B) {
		c, leader := startLayers(b)
		var agents sync.Map
		measureSaves(b, c, leader, func(agent string, state []byte, head uint64) error {
			if head == 0 {
				agents.Store(agent, c.Client().Agent(agent))
			}
			a, _ := agents.Load(agent)
			_, err := a.(*client.Agent).Save(b.Context(), state)
			return err
		})
	})
}

// benchmarkMachines applies each entry to three state machines, as the nodes do.
func benchmarkMachines(b *testing.B) {
	var machines [3]*fsm.Machine
	for i := range machines {
		m, err := fsm.Open(b.TempDir(), fsm.Options{})
		if err != nil {
			b.Fatal(err)
		}
		b.Cleanup(func() { _ = m.Close() })
		machines[i] = m
	}
	index, state := uint64(0), make([]byte, 1<<10)
	apply := func(commands ...fsm.Command) {
		var encoded [][]byte
		for _, c := range commands {
			encoded = append(encoded, fsm.AppendCommand(nil, c))
		}
		index++
		entry := fsm.Entry{Index: index, Term: 1, Kind: fsm.EntryCommand, Data: fsm.AppendBatch(nil, fsm.BatchID{}, int64(index), encoded)}
		for _, m := range machines {
			if applied, err := m.Apply([]fsm.Entry{entry}); err != nil || applied[0].Results[0].Err != nil {
				b.Fatal(applied, err)
			}
		}
	}
	apply(&fsm.LeaderStart{Term: 1, Node: "n", ClusterID: [16]byte{1}, Generation: 1})
	apply(&fsm.RaiseLevel{Level: fsm.MaxLevel})
	defer reportCPU(b)()
	for head := range uint64(b.N/layerCallers + 1) {
		var saves []fsm.Command
		for i := range layerCallers {
			_, _ = rand.Read(state) // documented never to fail
			saves = append(saves, saveCommand(fmt.Sprint("bench/", i), state, head))
		}
		apply(saves...)
	}
}

func saveCommand(agent string, state []byte, head uint64) *history.Save {
	s := &history.Save{
		Agent: hawser.AgentID{Namespace: "default", Name: agent}, Expect: &head, Request: history.Request{Seen: head},
		Size: uint64(len(state)), SHA256: sha256.Sum256(state), Content: record.EncodeKeyframe(state),
	}
	copy(s.Request.Nonce[:], state)
	return s
}

// startLayers starts three nodes.
func startLayers(b *testing.B) (c *hawsertest.Cluster, leader int) {
	b.Helper()
	c = hawsertest.StartCluster(b, 3)
	return c, c.Leader()
}

// measureSaves makes the callers save random states until they have made b.N saves.
func measureSaves(b *testing.B, c *hawsertest.Cluster, leader int, save func(agent string, state []byte, head uint64) error) {
	b.Helper()
	defer reportCPU(b)()
	var made atomic.Int64
	var callers sync.WaitGroup
	for i := range layerCallers {
		callers.Go(func() {
			agent, state := fmt.Sprint("bench/", i), make([]byte, 1<<10)
			for head := uint64(0); made.Add(1) <= int64(b.N); head++ {
				_, _ = rand.Read(state) // documented never to fail
				if err := save(agent, state, head); err != nil {
					b.Error(err)
					return
				}
			}
		})
	}
	callers.Wait()
	stats := cluster.Proposed(c.Node(leader))
	b.ReportMetric(float64(stats.Commands)/float64(stats.Batches), "saves/entry")
}

// reportCPU returns a function that reports the CPU time per save since this call.
func reportCPU(b *testing.B) (report func()) {
	b.Helper()
	used := func() float64 {
		var r syscall.Rusage
		_ = syscall.Getrusage(syscall.RUSAGE_SELF, &r) // cannot fail with these arguments
		return float64(r.Utime.Nano()+r.Stime.Nano()) / 1e3
	}
	b.ReportAllocs()
	b.ResetTimer()
	before := used()
	return func() {
		b.StopTimer()
		b.ReportMetric((used()-before)/float64(b.N), "cpu-µs/op")
	}
}
