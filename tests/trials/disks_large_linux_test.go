// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package trials

import (
	"context"
	"crypto/rand"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/proc/freeport"
	"github.com/hawserdb/hawser/internal/proc/localcluster"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// saveFunc stores a state under a name. Calls with the same name do not overlap.
type saveFunc func(ctx context.Context, name string, state []byte) error

// testLargeSaves measures the throughput of clients that save 1 MiB of random bytes each time, and the
// latency of small saves beside them.
func testLargeSaves(t *testing.T) {
	hawserOf := func(program string) func(*testing.T, []*cloudVolume) saveFunc {
		return func(t *testing.T, volumes []*cloudVolume) saveFunc {
			t.Helper()
			return hawserSaver(t, startOnVolumes(t, program, volumes))
		}
	}
	systems := map[string]func(*testing.T, []*cloudVolume) saveFunc{"hawser": hawserOf(*disksProgram)}
	if *disksBaseline != "" {
		systems["baseline"] = hawserOf(*disksBaseline)
	}
	if *disksBench != "" {
		systems["etcd"] = startEtcd
	}
	for name, start := range systems {
		t.Run(name, func(t *testing.T) {
			volumes := newCloudVolumes(t, 3)
			save := start(t, volumes)
			t.Log(measureSaves(t, volumes, save, 0, 1, time.Second))
			time.Sleep(5 * time.Second) // a leader favors small saves for this long
			for _, small := range []int{0, 4} {
				for range *disksRounds {
					t.Log(measureSaves(t, volumes, save, 8, small, *disksTime))
				}
			}
		})
	}
}

// measureSaves runs the given numbers of clients with large and with small states for d, and describes
// the result. A client with small states pauses for 10 ms after each save.
func measureSaves(t *testing.T, volumes []*cloudVolume, save saveFunc, large, small int, d time.Duration) string {
	t.Helper()
	var mu sync.Mutex
	var latencies []time.Duration
	var bytes atomic.Int64
	var clients sync.WaitGroup
	before, began := meanWork(t, volumes), time.Now()
	run := func(name string, size int, done func(took time.Duration)) {
		for state := make([]byte, size); time.Since(began) < d; {
			_, _ = rand.Read(state)
			start := time.Now()
			if err := save(t.Context(), name, state); err != nil {
				t.Errorf("%s: %v", name, err)
				return
			}
			done(time.Since(start))
		}
	}
	for i := range large {
		clients.Go(func() { run(fmt.Sprint("large/", i), 1<<20, func(time.Duration) { bytes.Add(1 << 20) }) })
	}
	for i := range small {
		clients.Go(func() {
			run(fmt.Sprint("small/", i), 1<<10, func(took time.Duration) {
				mu.Lock()
				latencies = append(latencies, took.Round(100*time.Microsecond))
				mu.Unlock()
				time.Sleep(10 * time.Millisecond)
			})
		})
	}
	clients.Wait()
	took, after := time.Since(began), meanWork(t, volumes)
	flushes, saved := after.flushes-before.flushes, float64(bytes.Load())
	text := fmt.Sprintf("%d large and %d small clients:", large, small)
	if n := len(latencies); n > 0 {
		slices.Sort(latencies)
		text += fmt.Sprintf(" %d small saves, p50 %v, p99 %v;", n, latencies[n/2], latencies[n*99/100])
	}
	if large == 0 {
		return text + fmt.Sprintf(" %.2f flushes per save and node", flushes/float64(len(latencies)))
	}
	return text + fmt.Sprintf(" %.1f MB/s; on each node %.1f flushes per MiB, and %.1f bytes written per byte",
		saved/1e6/took.Seconds(), flushes/(saved/(1<<20)), (after.written-before.written)/saved)
}

// hawserSaver saves through one connection for the large states, and another for the small ones.
func hawserSaver(t *testing.T, c *cmdtest.Cluster) saveFunc {
	t.Helper()
	large, small := c.Dial(t, "large"), c.Dial(t, "small")
	var agents sync.Map
	return func(ctx context.Context, name string, state []byte) error {
		conn := large
		if strings.HasPrefix(name, "small/") {
			conn = small
		}
		a, _ := agents.LoadOrStore(name, conn.Agent(name))
		_, err := a.(*client.Agent).Save(ctx, state)
		return err
	}
}

// startEtcd starts an etcd node on each volume. The result sends each put to the next node, as etcd's
// client does.
func startEtcd(t *testing.T, volumes []*cloudVolume) saveFunc {
	t.Helper()
	n := len(volumes)
	ports, err := freeport.Take(2 * n)
	cmdtest.NoError(t, err)
	address := func(i int) string { return fmt.Sprint("127.0.0.1:", ports[i]) }
	var members []string
	for i := range n {
		members = append(members, fmt.Sprintf("n%d=http://%s", i, address(n+i)))
	}
	for i, v := range volumes {
		p, err := localcluster.Start(localcluster.Command{Path: *disksBench, Log: filepath.Join(t.TempDir(), "log"), Args: []string{
			"etcd-node", fmt.Sprint("n", i), filepath.Join(v.dir, "data"), "http://" + address(i), "http://" + address(n+i), strings.Join(members, ","),
		}})
		cmdtest.NoError(t, err)
		t.Cleanup(func() { cmdtest.NoError(t, p.Kill()) })
	}
	conns := make([]*grpc.ClientConn, 2*n) // the second half is for the small states
	for i := range conns {
		conns[i], err = grpc.NewClient(address(i%n), grpc.WithTransportCredentials(insecure.NewCredentials()))
		cmdtest.NoError(t, err)
		t.Cleanup(func() { _ = conns[i].Close() })
		cmdtest.Await(t, "etcd is ready", func() bool { return etcdPut(t.Context(), conns[i], "ready", nil) == nil })
	}
	var puts atomic.Int64
	return func(ctx context.Context, name string, state []byte) error {
		i := int(puts.Add(1)) % n
		if strings.HasPrefix(name, "small/") {
			i += n
		}
		return etcdPut(ctx, conns[i], name, state)
	}
}

// etcdPut encodes the request itself, so that this module does not depend on etcd's client.
func etcdPut(ctx context.Context, conn *grpc.ClientConn, key string, value []byte) error {
	fields := protowire.AppendString(protowire.AppendTag(nil, 1, protowire.BytesType), key)
	fields = protowire.AppendBytes(protowire.AppendTag(fields, 2, protowire.BytesType), value)
	request := &emptypb.Empty{}
	request.ProtoReflect().SetUnknown(fields)
	return conn.Invoke(ctx, "/etcdserverpb.KV/Put", request, &emptypb.Empty{})
}
