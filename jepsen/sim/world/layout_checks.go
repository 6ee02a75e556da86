// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package world

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/testutil/simdisk"
	"github.com/hawserdb/hawser/internal/testutil/simnet"
	"github.com/hawserdb/hawser/jepsen/runner"
	"github.com/hawserdb/hawser/jepsen/workload"
)

const (
	quietVerdict = "a healthy cluster logs no warning"
	// settleTime is the time that a cluster gets to open its connections after a start or a fault.
	settleTime = 5 * time.Second
	// probeClient is the ID of the client of the checks below.
	probeClient = -200
)

// awaitQuiet lets a new cluster in zones settle. From then until the first fault, a warning is a violation.
func (w *world) awaitQuiet() {
	if !w.hasZones() {
		return
	}
	time.Sleep(settleTime)
	w.isHealthy.Store(true)
	w.count(quietVerdict)
	time.Sleep(settleTime)
}

func (w *world) checkQuiet(line []byte) {
	if w.Drift > 0 && bytes.Contains(line, []byte("clocks-apart")) {
		return // the simulated drift also slows time.Now, with which the leader compares the wall clocks
	}
	isWarning := bytes.Contains(line, []byte("level=WARN")) || bytes.Contains(line, []byte("level=ERROR"))
	if isWarning && w.isHealthy.Swap(false) {
		w.report(quietVerdict, fmt.Errorf("%.300s", line))
	}
}

// checkLayout checks how a cluster in zones recovers. It runs after all faults have healed, because only
// a single fault has a time limit.
func (w *world) checkLayout(ctx context.Context) {
	w.isHealthy.Store(false)
	if !w.hasZones() {
		return
	}
	check := func(name string, f func(context.Context) error) {
		ctx, cancel := context.WithTimeout(ctx, runner.RecoverTime)
		defer cancel()
		w.log.Info("check begins", "name", name)
		w.count(name)
		if err := f(ctx); err != nil {
			w.report(name, err)
		}
	}
	if w.has(vanishOne, vanishAll, disturbSwap) {
		time.Sleep(runner.RecoverTime) // until the nodes have noticed the loss of their idle connections
	}
	check("voters are spread over the zones", func(ctx context.Context) error { return retry(ctx, w.checkSpread) })
	check("a slow connection succeeds", w.checkSlowConnection)
	check("an owner leaves a dead connection", w.checkDeadConnection)
	defer w.net.InjectNames(pick(rand.New(rand.NewPCG(w.Seed, 4)), simnet.NameFault{}, slowNames, deadNames))()
	check("a killed leader is replaced quickly", w.checkFailover)
	check("a restarted node needs no name server", w.Ready)
}

// currentLeader returns a node that considers itself the leader, or nil.
func (w *world) currentLeader() *node {
	if i := slices.IndexFunc(w.nodes, (*node).leads); i >= 0 {
		return w.nodes[i]
	}
	return nil
}

// voters returns the nodes that the leader lists as voters, or nil if no leader answers.
func (w *world) voters(ctx context.Context) (voters []*node) {
	leader := w.currentLeader()
	if leader == nil {
		return nil
	}
	conn, err := workload.DialNode(w.trial.Site, leader.cfg.ClientAddr)
	if err != nil {
		return nil
	}
	defer func() { _ = conn.Close() }()
	members, _ := conn.Cluster().Members(ctx) // none after an error
	for _, n := range w.nodes {
		if slices.ContainsFunc(members, func(m client.Member) bool { return m.Name == n.cfg.Name && m.Role == client.RoleVoter }) {
			voters = append(voters, n)
		}
	}
	return voters
}

// checkSpread requires the planned number of voters, and no majority in one zone.
func (w *world) checkSpread(ctx context.Context) error {
	voters := w.voters(ctx)
	var counts [zones]int
	for _, n := range voters {
		counts[n.zone]++
	}
	if len(voters) != w.Voters || slices.Max(counts[:]) > w.Voters/2 {
		return fmt.Errorf("the voters are %v, by zone %v; want %d that survive the loss of a zone", voters, counts, w.Voters)
	}
	return nil
}

// dialProbe returns a client that knows only the leader, and whose dials take delay longer.
func (w *world) dialProbe(delay time.Duration) (*client.Client, error) {
	leader := w.currentLeader()
	if leader == nil {
		return nil, errNoLeader
	}
	site := w.trial.Site
	site.Connect = func(ctx context.Context, id int, address string) (net.Conn, error) {
		if !async.Sleep(ctx, delay) {
			return nil, ctx.Err()
		}
		return w.connect(ctx, id, address)
	}
	return client.Dial(client.Config{
		Endpoints: []string{leader.cfg.AdvertiseHost + ":7420"}, Instance: workload.Instance(), Namespace: "probes",
		Files: site.Files, DialOptions: site.Through(probeClient),
	})
}

var errNoLeader = errors.New("the healthy cluster has no leader")

func (w *world) checkSlowConnection(ctx context.Context) error {
	conn, err := w.dialProbe(slowNames.Delay)
	if err != nil {
		return err
	}
	_, err = conn.Agent("slow").Save(ctx, []byte("1"))
	return errors.Join(err, conn.Close())
}

// checkDeadConnection requires that an owner can still save long after its connections have vanished.
func (w *world) checkDeadConnection(ctx context.Context) error {
	conn, err := w.dialProbe(0)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	claim, err := conn.Agent("owned").Claim(ctx)
	if err != nil {
		return err
	}
	time.Sleep(time.Second)
	w.net.Forget(func(from, _ netip.Addr) bool { return from == clientIP(probeClient) })
	time.Sleep(settleTime)
	_, err = claim.Save(ctx, []byte("1"))
	return err
}

// checkFailover kills the leader, and requires a successor sooner than Raft's timeout would elect one.
func (w *world) checkFailover(ctx context.Context) error {
	leader := w.currentLeader()
	if leader == nil {
		return errNoLeader
	}
	defer leader.hold()()
	leader.kill(simdisk.Kill)
	killed := time.Now()
	for w.currentLeader() == nil && ctx.Err() == nil {
		time.Sleep(10 * time.Millisecond)
	}
	took := time.Since(killed)
	w.log.Info("failover", "took", took)
	if limit := 500*time.Millisecond + 10*w.RoundTrip; took > limit {
		return fmt.Errorf("no leader for %v at a round trip of %v, want at most %v", took, w.RoundTrip, limit)
	}
	return nil
}
