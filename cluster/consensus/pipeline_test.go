// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/hawserdb/hawser/internal/testutil"
)

// This test shows why raft gets no pipeline. It runs unmodified raft and makes one follower's log
// writes fail briefly. With one RPC in flight, the follower must catch up soon afterwards. With
// raft's default of two RPCs in flight, replication to the follower usually stops permanently. That
// result depends on timing, so the test only logs it.
func TestPipeline_FollowerThatRefusesIsNotWedged(t *testing.T) {
	testutil.Medium(t)
	t.Run("ours", func(t *testing.T) {
		for range 3 {
			if lag := lagAfterRefusals(t, 1, 10*time.Second); lag != 0 {
				t.Fatalf("the follower stays %d entries behind", lag)
			}
		}
	})
	t.Run("raft's default", func(t *testing.T) {
		for i := range 3 {
			if lag := lagAfterRefusals(t, 2, 2*time.Second); lag != 0 {
				t.Logf("run %d: the follower stays %d entries behind for ever", i+1, lag)
				return
			}
		}
		t.Log("it was not wedged in 3 runs")
	})
}

// refusing is a log store that fails on command.
type refusing struct {
	*raft.InmemStore
	fail atomic.Bool
}

func (r *refusing) StoreLogs(logs []*raft.Log) error {
	if r.fail.Load() {
		return errors.New("injected")
	}
	return r.InmemStore.StoreLogs(logs)
}

func (r *refusing) StoreLog(l *raft.Log) error { return r.StoreLogs([]*raft.Log{l}) }

type noopFSM struct{}

func (noopFSM) Apply(*raft.Log) any                 { return nil }
func (noopFSM) Snapshot() (raft.FSMSnapshot, error) { return nil, errors.New("none") }
func (noopFSM) Restore(io.ReadCloser) error         { return errors.New("none") }

// lagAfterRefusals returns how many entries the follower lags when timeout has passed after the
// writes. It returns 0 as soon as the follower catches up.
func lagAfterRefusals(t *testing.T, inFlight int, timeout time.Duration) uint64 {
	t.Helper()
	rafts, stores := rawGroup(t, inFlight)
	leader := awaitRawLeader(t, rafts)
	follower := (leader + 1) % len(rafts)
	stop := make(chan struct{})
	var writers sync.WaitGroup
	for range 4 {
		writers.Go(func() {
			for {
				select {
				case <-stop:
					return
				default:
					_ = rafts[leader].Apply(make([]byte, 100), time.Second).Error() // the follower whose log writes still work forms the quorum for this entry
				}
			}
		})
	}
	for range 5 { // simulate brief disk errors
		time.Sleep(100 * time.Millisecond)
		stores[follower].fail.Store(true)
		time.Sleep(20 * time.Millisecond)
		stores[follower].fail.Store(false)
	}
	close(stop)
	writers.Wait()
	for end := time.Now().Add(timeout); ; time.Sleep(10 * time.Millisecond) {
		lag := rafts[leader].LastIndex() - min(rafts[follower].LastIndex(), rafts[leader].LastIndex())
		if lag == 0 || time.Now().After(end) {
			return lag
		}
	}
}

func rawGroup(t *testing.T, inFlight int) ([]*raft.Raft, []*refusing) {
	t.Helper()
	var conf raft.Configuration
	var transports []*raft.NetworkTransport
	for i := range 3 {
		tr, err := raft.NewTCPTransportWithConfig("127.0.0.1:0", nil, &raft.NetworkTransportConfig{
			MaxPool: maxPool, Timeout: 2 * time.Second, MaxRPCsInFlight: inFlight, Logger: hclog.NewNullLogger(),
		})
		if err != nil {
			t.Fatal(err)
		}
		transports = append(transports, tr)
		conf.Servers = append(conf.Servers, raft.Server{ID: raft.ServerID(fmt.Sprint(i)), Address: tr.LocalAddr()})
	}
	var rafts []*raft.Raft
	var stores []*refusing
	for i, tr := range transports {
		c := raft.DefaultConfig()
		c.LocalID, c.Logger = raft.ServerID(fmt.Sprint(i)), hclog.NewNullLogger()
		c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLeaseTimeout = 500*time.Millisecond, 500*time.Millisecond, 500*time.Millisecond
		store, snaps := &refusing{InmemStore: raft.NewInmemStore()}, raft.NewInmemSnapshotStore()
		if err := raft.BootstrapCluster(c, store, store, snaps, tr, conf); err != nil {
			t.Fatal(err)
		}
		r, err := raft.NewRaft(c, noopFSM{}, store, store, snaps, tr)
		if err != nil {
			t.Fatal(err)
		}
		rafts, stores = append(rafts, r), append(stores, store)
		t.Cleanup(func() { _ = tr.Close(); r.Shutdown() }) // do not wait: a deadlocked raft never finishes its shutdown
	}
	return rafts, stores
}

func awaitRawLeader(t *testing.T, rafts []*raft.Raft) int {
	t.Helper()
	for end := time.Now().Add(30 * time.Second); time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
		for i, r := range rafts {
			if r.State() == raft.Leader {
				return i
			}
		}
	}
	t.Fatal("nobody leads")
	return 0
}
