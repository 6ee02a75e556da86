// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package devcmd

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cluster/policy"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/cmd/hawser/internal/servercmd"
	"github.com/hawserdb/hawser/internal/async"
)

// memberPollInterval is the interval at which the demo lists the members.
const memberPollInterval = 50 * time.Millisecond

// replaceVoter starts a standby, kills a voter, and waits until the standby has replaced that voter.
func (d *demo) replaceVoter(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, demoTimeout)
	defer cancel()
	standby := d.local.Nodes()[demoNodes].Name
	if err := d.local.Start(demoNodes); err != nil {
		return err
	}
	if err := d.local.Ready(ctx, demoNodes); err != nil {
		return fmt.Errorf("start of the standby: %w", err)
	}
	isAlive := func(m client.Member) bool { return m.Liveness == client.LivenessAlive }
	if err := d.awaitMember(ctx, standby, "alive", isAlive); err != nil {
		return err
	}
	cmdutil.Notef(d.out, "%s joined as a standby, and gossip reports it alive\n", standby)

	follower, err := d.findFollower(ctx)
	if err != nil {
		return err
	}
	voter := d.local.Nodes()[follower].Name
	cmdutil.Notef(d.out, "kill -9 of the voter %s (process %d)\n", voter, d.local.Process(follower).PID())
	killed := time.Now()
	if err := d.local.Process(follower).Kill(); err != nil {
		return err
	}
	isDead := func(m client.Member) bool { return m.Liveness == client.LivenessDead }
	if err := d.awaitMember(ctx, voter, "dead", isDead); err != nil {
		return err
	}
	cmdutil.Notef(d.out, "gossip reports %s dead %s after the kill\n", voter, milliseconds(time.Since(killed)))

	isVoter := func(m client.Member) bool { return m.Role == client.RoleVoter }
	if err := d.awaitMember(ctx, standby, "a voter", isVoter); err != nil {
		return err
	}
	cmdutil.Notef(d.out, "the leader promoted %s to a voter %s after the kill (the demo has shortened the wait for a silent voter from %s to %s)\n",
		standby, milliseconds(time.Since(killed)), policy.DefaultStabilise, servercmd.DemoStabilise)
	return nil
}

// findFollower returns the index of a bootstrap node that does not lead.
func (d *demo) findFollower(ctx context.Context) (int, error) {
	s, err := d.conn.Cluster().Status(ctx)
	if err != nil {
		return 0, err
	}
	if d.local.Nodes()[0].Client == s.LeaderAddress {
		return 1, nil
	}
	return 0, nil
}

// awaitMember waits until the named member satisfies is. state describes that condition in errors.
func (d *demo) awaitMember(ctx context.Context, name, state string, is func(client.Member) bool) error {
	for {
		members, err := d.conn.Cluster().Members(ctx)
		if err != nil {
			return fmt.Errorf("wait until %s is %s: %w", name, state, err)
		}
		if slices.ContainsFunc(members, func(m client.Member) bool { return m.Name == name && is(m) }) {
			return nil
		}
		if !async.Sleep(ctx, memberPollInterval) {
			return fmt.Errorf("wait until %s is %s: %w", name, state, ctx.Err())
		}
	}
}
