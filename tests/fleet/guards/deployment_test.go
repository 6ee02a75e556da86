// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package guards

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/cluster/consensus"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil/simdisk"
	"github.com/hawserdb/hawser/internal/testutil/simnet"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

const nodes = 3

// setting describes the surroundings of a program.
type setting struct {
	name string
	// roundTrip is the distance between the clients and the nodes.
	roundTrip time.Duration
	// maxSync is the longest duration of a disk's sync.
	maxSync time.Duration
	// hasOneURL is set if the clients can reach only one follower.
	hasOneURL bool
}

// deployment is a cluster in which each node and each client has its own simulated host.
type deployment struct {
	setting

	t       *testing.T
	seed    uint64
	network *simnet.Net
	cluster *hawsertest.Cluster
	// hosts counts the hosts. The nodes have the first ones.
	hosts int
}

func addressOf(host int) netip.Addr { return netip.AddrFrom4([4]byte{127, 0, 0, byte(host + 1)}) }

func portOf(host int, port uint16) string { return netip.AddrPortFrom(addressOf(host), port).String() }

func isNode(address netip.Addr) bool { return address.Less(addressOf(nodes)) }

func deploy(t *testing.T, s setting, seed uint64) *deployment {
	t.Helper()
	d := &deployment{setting: s, t: t, seed: seed, network: simnet.New(seed)}
	d.network.Inject(simnet.Fault{Latency: s.roundTrip / 2, Matches: func(from, to netip.Addr) bool { return isNode(from) != isNode(to) }})
	var disks []*simdisk.Disk
	d.cluster = hawsertest.StartCluster(t, nodes, simtest.InMemory, func(cfg *cluster.Config) {
		node := d.hosts
		disks = append(disks, simdisk.New(seed*nodes+uint64(node)))
		cfg.ClientAddr = portOf(node, 7420)
		cfg.PeerAddr = portOf(node, 7421)
		cfg.GossipAddr = portOf(node, 7422)
		cfg.HTTPAddr = portOf(node, 7480)
		cfg.Join = []string{portOf(0, 7421), portOf(1, 7421), portOf(2, 7421)}
		cfg.Logger = slog.New(slog.DiscardHandler)
		cfg.Tuning.FS = disks[node].FS()
		cfg.Tuning.Ports = d.newHost()
		cfg.Tuning.Raft = consensus.Timeouts{}
	})
	for _, disk := range disks {
		disk.SetDelay(s.maxSync)
		t.Cleanup(func() { disk.SetDelay(0) })
	}
	return d
}

func (d *deployment) newHost() *simnet.Host {
	d.hosts++
	return d.network.Host(addressOf(d.hosts - 1))
}

// follower returns one follower for an even n, and the other for an odd n.
func (d *deployment) follower(n int) int { return (d.cluster.Leader() + 1 + n%2) % nodes }

// process is a program with one client.
type process struct {
	t      *testing.T
	host   *simnet.Host
	client *client.Client
	// started gets a value when an agent has restored its state, and received when it has a message.
	started, received chan struct{}
	// takeovers counts the takeovers in the agents' log.
	takeovers atomic.Int64
}

func (d *deployment) newProcess() *process {
	d.t.Helper()
	const maxEvents = 1000 // more than any test causes
	p := &process{t: d.t, host: d.newHost(), started: make(chan struct{}, maxEvents), received: make(chan struct{}, maxEvents)}
	endpoints := []string{d.cluster.Endpoint(d.follower(0)), d.cluster.Endpoint(d.follower(1)), d.cluster.Endpoint(d.cluster.Leader())}
	if d.hasOneURL {
		endpoints = endpoints[:1]
	}
	first := d.seed % uint64(len(endpoints)) // decides which node gets which stream
	endpoints = slices.Concat(endpoints[first:], endpoints[:first])
	dial := func(ctx context.Context, address string) (net.Conn, error) {
		return p.host.DialContext(ctx, "tcp", address)
	}
	var err error
	p.client, err = client.Dial(client.Config{
		Endpoints: endpoints, OnlyEndpoints: d.hasOneURL, Instance: fmt.Sprint("host", d.hosts),
		Logger: slog.New(slog.DiscardHandler), DialOptions: []grpc.DialOption{grpc.WithContextDialer(dial)},
	})
	if err != nil {
		d.t.Fatal(err)
	}
	d.t.Cleanup(func() { _ = p.client.Close() })
	return p
}

// Write receives one line of the agents' log.
func (p *process) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("is taking over")) {
		p.takeovers.Add(1)
	}
	return len(line), nil
}

func nameOf(number int) string { return fmt.Sprint("crew/", number) }

// run starts agents that count their messages. stop returns when they are released.
func (p *process) run(agents int) (stop func()) {
	ctx, cancel := context.WithCancel(p.t.Context())
	var runners sync.WaitGroup
	for i := range agents {
		cfg := agent.Config[int]{Name: nameOf(i), Logger: slog.New(slog.NewTextHandler(p, nil))}
		cfg.OnEvent = func(e agent.Event) {
			if e.Kind == agent.Restored {
				p.started <- struct{}{}
			}
		}
		runners.Go(func() {
			if err := agent.Run(ctx, p.client, cfg, p.step); err != nil && ctx.Err() == nil {
				p.t.Error(err)
			}
		})
	}
	stop = func() {
		cancel()
		runners.Wait()
	}
	p.t.Cleanup(stop)
	return stop
}

func (p *process) step(ctx context.Context, turn *agent.Turn[int]) error {
	if _, err := turn.Message(ctx); err != nil {
		return err
	}
	*turn.State++
	p.received <- struct{}{}
	return nil
}

// send sends one message to an agent.
func (p *process) send(number int) error {
	_, err := p.client.Send(p.t.Context(), nameOf(number), nil)
	return err
}

// await waits for n events.
func await(t *testing.T, events <-chan struct{}, n int) {
	t.Helper()
	timeout := time.After(time.Minute)
	for i := range n {
		select {
		case <-events:
		case <-timeout:
			t.Fatalf("%d events within a minute, want %d", i, n)
		}
	}
}

// together calls f for each number below n, all at once, and waits for the calls.
func together(t *testing.T, n int, f func(number int) error) {
	t.Helper()
	var calls sync.WaitGroup
	for i := range n {
		calls.Go(func() {
			if err := f(i); err != nil {
				t.Error(err)
			}
		})
	}
	calls.Wait()
}
