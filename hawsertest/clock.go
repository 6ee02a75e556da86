// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package hawsertest

import (
	"context"
	"time"

	"github.com/hawserdb/hawser/cluster"
)

// WithTestClock gives a cluster of one node a clock that [Cluster.Advance] and [Cluster.Jump] move
// forward. Between those calls, the time runs at normal speed.
func WithTestClock() Option {
	return func(cfg *cluster.Config) {
		cfg.Tuning.TestClock = true
		fastElection(cfg)
	}
}

// Advance moves the cluster's time forward by d, so that workers handle each wake time on the way at its
// own time. It waits as [Cluster.AwaitIdle] does before each jump, and after the last one. It also stops
// for the first ten retries of a failing step. Claims survive an advance. The cluster needs [WithTestClock].
func (c *Cluster) Advance(d time.Duration) {
	c.t.Helper()
	if _, err := c.clockNode().SkipTime(context.Background(), d); err != nil {
		c.t.Fatalf("hawsertest: %v", err)
	}
}

// AwaitIdle waits until no served agent is running or due. A step that waits for a retry or for a person's
// answer counts as idle. AwaitIdle does not wait for the steps of agent.Run and agent.RunPool.
//
// The test fails if the workers are still busy after a minute. It fails after 10 s if no worker takes an agent
// that is due, or to which the test has sent a message. The cluster needs [WithTestClock].
func (c *Cluster) AwaitIdle() {
	c.t.Helper()
	c.Advance(0)
}

// Jump moves the cluster's time forward by d at once, and waits for no worker. Use it to simulate an outage,
// or while the test blocks a step. The cluster needs [WithTestClock].
func (c *Cluster) Jump(d time.Duration) {
	c.t.Helper()
	if err := c.clockNode().AdvanceClock(context.Background(), d); err != nil {
		c.t.Fatalf("hawsertest: %v", err)
	}
}

// Now returns the cluster's time. The cluster needs [WithTestClock].
func (c *Cluster) Now() time.Time {
	c.t.Helper()
	return c.clockNode().TestClock()().UTC()
}

// clockNode returns the running node with a test clock, or fails the test.
func (c *Cluster) clockNode() *cluster.Node {
	c.t.Helper()
	if len(c.configs) == 0 || !c.configs[0].Tuning.TestClock {
		c.t.Fatalf("hawsertest: the cluster has no test clock; start it with StartCluster(t, 1, WithTestClock())")
	}
	if c.nodes[0] == nil {
		c.t.Fatalf("hawsertest: the node with the test clock is stopped; call Restart first")
	}
	return c.nodes[0]
}
