// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package distance

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/cluster/consensus"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil/simdisk"
	"github.com/hawserdb/hawser/internal/testutil/simnet"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

const (
	kb = 1000
	mb = 1000 * kb
)

var nodesIP, clientsIP = netip.MustParseAddr("127.0.0.1"), netip.MustParseAddr("127.0.0.2")

func betweenNodes(from, to netip.Addr) bool { return from != clientsIP && to != clientsIP }

// senderIP returns the address from which node i dials. All nodes listen at nodesIP.
func senderIP(i int) netip.Addr { return netip.AddrFrom4([4]byte{127, 0, 1, byte(i + 1)}) }

// nodePorts gives the streams that a node opens an address of their own.
type nodePorts struct {
	*simnet.Host

	sender *simnet.Host
}

func (p nodePorts) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	return p.sender.DialContext(ctx, network, address)
}

// regions is a cluster of three distant nodes. Its clients are near every node.
type regions struct {
	*hawsertest.Cluster

	t         *testing.T
	net       *simnet.Net
	roundTrip time.Duration
	disks     []*simdisk.Disk
	serial    atomic.Uint64 // numbers the agents and the random sources
}

// inRegions runs test in virtual time.
func inRegions(t *testing.T, roundTrip time.Duration, test func(*regions)) {
	t.Helper()
	simtest.Run(t, func(t *testing.T) {
		t.Helper()
		r := &regions{t: t, net: simnet.New(0), roundTrip: roundTrip}
		r.net.Inject(simnet.Fault{Matches: betweenNodes, Latency: roundTrip / 2})
		host := r.net.Host(nodesIP)
		r.Cluster = hawsertest.StartCluster(t, 3, func(cfg *cluster.Config) {
			cfg.Tuning.Ports = nodePorts{Host: host, sender: r.net.Host(senderIP(len(r.disks)))}
			disk := simdisk.New(0)
			r.disks = append(r.disks, disk)
			cfg.Tuning.FS = disk.FS()
			cfg.Tuning.Raft = consensus.Timeouts{}
			cfg.Logger = slog.New(slog.DiscardHandler)
		})
		time.Sleep(3 * time.Second) // a new leader never hands over by itself
		test(r)
	})
}

// dial returns a new client that is connected to the leader.
func (r *regions) dial() *client.Client { return r.dialWithTimeout(client.DefaultRequestTimeout) }

func (r *regions) dialWithTimeout(timeout time.Duration) *client.Client {
	leader, host := r.Leader(), r.net.Host(clientsIP)
	dialer := func(ctx context.Context, to string) (net.Conn, error) { return host.DialContext(ctx, "tcp", to) }
	c, err := client.Dial(client.Config{
		Endpoints:      []string{r.Endpoint(leader), r.Endpoint((leader + 1) % 3), r.Endpoint((leader + 2) % 3)},
		DialOptions:    []grpc.DialOption{grpc.WithContextDialer(dialer)},
		Logger:         slog.New(slog.DiscardHandler),
		RequestTimeout: timeout,
	})
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() { _ = c.Close() })
	for range 2 {
		if err := r.save(r.newAgent(c), 10); err != nil {
			r.t.Fatal(err)
		}
	}
	return c
}

func (r *regions) dialMany(n int) []*client.Client {
	clients := make([]*client.Client, n)
	for i := range clients {
		clients[i] = r.dial()
	}
	return clients
}

func (r *regions) newAgent(c *client.Client) *client.Agent {
	return c.Agent(fmt.Sprint("agent-", r.serial.Add(1)))
}

func (r *regions) newSource() *rand.ChaCha8 {
	var seed [32]byte
	binary.LittleEndian.PutUint64(seed[:], r.serial.Add(1))
	return rand.NewChaCha8(seed)
}

func (r *regions) newState(size int) []byte {
	state := make([]byte, size)
	_, _ = r.newSource().Read(state) // documented never to fail
	return state
}

func (r *regions) save(a *client.Agent, size int) error {
	_, err := a.Save(r.t.Context(), r.newState(size))
	return err
}

func (r *regions) term() uint64 {
	term, _ := r.Node(r.Leader()).Leadership()
	return term
}

// saveInLoops makes each client save states without pauses, and reads each client's last state back.
func (r *regions) saveInLoops(clients []*client.Client, size, saves int) *tally {
	calls := &tally{r: r}
	var writers sync.WaitGroup
	for _, c := range clients {
		writers.Go(func() {
			a := r.newAgent(c)
			var state []byte
			for range saves {
				state = r.newState(size)
				calls.time(func() error {
					_, err := a.Save(r.t.Context(), state)
					return err
				})
			}
			found, err := c.Agent(a.ID().Name).Restore(r.t.Context())
			if err != nil || !bytes.Equal(found.State, state) {
				r.t.Errorf("the last state was not restored: %v", err)
			}
		})
	}
	writers.Wait()
	return calls
}

// saveAtRandom starts saves of 1 KB at random times, until during returns.
func (r *regions) saveAtRandom(perSecond float64, during func()) *tally {
	clients := r.dialMany(4)
	calls := &tally{r: r}
	var isDone atomic.Bool
	var saves sync.WaitGroup
	saves.Go(func() {
		for rng := rand.New(r.newSource()); !isDone.Load(); {
			a := r.newAgent(clients[rng.IntN(len(clients))])
			saves.Go(func() { calls.time(func() error { return r.save(a, kb) }) })
			time.Sleep(time.Duration(rng.ExpFloat64() / perSecond * float64(time.Second)))
		}
	})
	defer saves.Wait()
	defer isDone.Store(true)
	during()
	return calls
}

// tally holds the durations of calls, in round trips. A failed call fails the test.
type tally struct {
	r     *regions
	mu    sync.Mutex
	trips []float64
}

func (y *tally) time(call func() error) {
	began := time.Now()
	if err := call(); err != nil {
		y.r.t.Errorf("a call failed: %v", err)
	}
	y.mu.Lock()
	defer y.mu.Unlock()
	y.trips = append(y.trips, float64(time.Since(began))/float64(y.r.roundTrip))
}

// check logs a percentile of the calls, and fails the test if it exceeds maxTrips.
func (y *tally) check(what string, percentile int, maxTrips float64) {
	y.r.t.Helper()
	slices.Sort(y.trips)
	got := y.trips[len(y.trips)*percentile/100]
	sum := 0.0
	for _, trips := range y.trips {
		sum += trips
	}
	report := y.r.t.Logf
	if got > maxTrips {
		report = y.r.t.Errorf
	}
	report("%s at %v: p%d is %.2f round trips, and the limit is %.2f; the mean is %.2f",
		what, y.r.roundTrip, percentile, got, maxTrips, sum/float64(len(y.trips)))
}
