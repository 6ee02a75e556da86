// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package world

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/halt"
	"github.com/hawserdb/hawser/internal/testutil/simdisk"
	"github.com/hawserdb/hawser/jepsen/runner"
	"github.com/hawserdb/hawser/jepsen/workload"
)

const (
	// stallDisks is the fault that stalls several disks at once. A plan with it also runs checkStalls.
	stallDisks    = "stall-disks"
	claimsVerdict = "claims survive stalled disks"
	// survivedStall is more than twice a claim's TTL, and less than the timeout of a node's watchdog.
	survivedStall = 7 * time.Second
)

// several returns at least two nodes.
func several(h *injection) []*node { return all(h)[:2+h.rng.IntN(h.size()-1)] }

// stallSyncs makes the syncs of the nodes wait until resume is called.
func (w *world) stallSyncs(nodes []*node) (resume func()) {
	var disks []*simdisk.Disk
	for _, n := range nodes {
		disks = append(disks, n.currentDisk())
		n.currentDisk().SetDelay(time.Hour)
	}
	return func() {
		for _, d := range disks {
			d.SetDelay(w.syncTime)
		}
	}
}

func (h *injection) stallDisks(ctx context.Context) {
	for _, n := range h.victims {
		defer n.allowExit(halt.Hung)()
	}
	defer h.stallSyncs(h.victims)()
	<-ctx.Done()
}

// stallCase selects voters. The first of the given voters is the leader.
type stallCase struct {
	name string
	// The voters in down are killed before the stall, and those in stopped stop gracefully during it.
	down, stalled, stopped []*node
}

func stallCases(voters []*node) []stallCase {
	quorum := len(voters)/2 + 1
	minority := voters[quorum:]
	return []stallCase{
		{name: "all followers", stalled: voters[1:]},
		{name: "all voters", stalled: voters},
		{name: "one follower while a minority is down", down: minority, stalled: voters[1:2]},
		{name: "the leader while a minority is down", down: minority, stalled: voters[:1]},
		{name: "a majority with the leader", stalled: voters[:quorum]},
		{name: "a minority while the leader stops", stalled: minority, stopped: voters[:1]},
	}
}

// checkStalls requires that a claim survives each stallCase. It runs after all faults have healed, because
// other faults may end a claim.
func (w *world) checkStalls(ctx context.Context) {
	if !w.has(stallDisks) {
		return
	}
	rng := rand.New(rand.NewPCG(w.Seed, 7))
	for i := range stallCases(w.nodes) {
		w.count(claimsVerdict)
		if err := w.checkStall(ctx, i, rng); err != nil {
			w.report(claimsVerdict, err)
			return
		}
	}
}

// checkStall runs the stallCase with the given index, while an owner saves continuously.
func (w *world) checkStall(ctx context.Context, index int, rng *rand.Rand) error {
	ctx, cancel := context.WithTimeout(ctx, 3*runner.RecoverTime)
	defer cancel()
	voters, err := w.settledVoters(ctx)
	if err != nil {
		return err
	}
	site := w.trial.Site
	conn, err := client.Dial(client.Config{
		Endpoints: endpoints(voters), Instance: workload.Instance(), Namespace: "probes", Files: site.Files, DialOptions: site.Through(probeClient),
	})
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	claim, err := conn.Agent(fmt.Sprint("stalled-", index)).Claim(ctx)
	if err != nil {
		return err
	}
	var saver sync.WaitGroup
	defer saver.Wait()
	defer cancel()
	saver.Go(func() {
		for async.Sleep(ctx, 100*time.Millisecond) {
			_, _ = claim.Save(ctx, []byte("1"), client.Overwrite()) // a save may time out during the stall
		}
	})
	c := stallCases(voters)[index]
	w.log.Info("check begins", "name", claimsVerdict, "case", c.name, "voters", voters)
	w.injectStall(ctx, c, between(rng, time.Second, 2*time.Second))
	if err := claim.Err(); err != nil {
		return fmt.Errorf("the disks of %s stalled for %v: %w", c.name, survivedStall, err)
	}
	return nil
}

func endpoints(nodes []*node) (addresses []string) {
	for _, n := range nodes {
		addresses = append(addresses, n.cfg.ClientAddr)
	}
	return addresses
}

// settledVoters waits until the cluster has recovered, and returns its voters, starting with the leader.
func (w *world) settledVoters(ctx context.Context) (voters []*node, err error) {
	if err := w.Ready(ctx); err != nil {
		return nil, err
	}
	time.Sleep(2 * settleTime)
	err = retry(ctx, func(ctx context.Context) error {
		voters = w.voters(ctx)
		i := slices.Index(voters, w.currentLeader())
		if i < 0 || len(voters) != w.Voters {
			return errors.New("the cluster lacks a leader or a voter")
		}
		voters[0], voters[i] = voters[i], voters[0]
		return nil
	})
	return voters, err
}

// injectStall begins the stall of c after delay. It returns when the cluster has had time to recover.
func (w *world) injectStall(ctx context.Context, c stallCase, delay time.Duration) {
	for _, n := range c.down {
		defer n.hold()()
		n.kill(simdisk.Kill)
	}
	time.Sleep(delay)
	resume := w.stallSyncs(c.stalled)
	for _, n := range c.stopped {
		if opened := n.running(); opened != nil {
			go opened.Close(context.WithoutCancel(ctx)) //nolint:errcheck // only the claim matters
		}
	}
	time.Sleep(survivedStall)
	resume()
	time.Sleep(settleTime)
}
