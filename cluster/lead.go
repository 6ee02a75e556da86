// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"github.com/hawserdb/hawser/cluster/audit"
	"github.com/hawserdb/hawser/cluster/leader"
	"github.com/hawserdb/hawser/cluster/leader/gc"
	"github.com/hawserdb/hawser/cluster/ratelimit"
)

// startJobs starts the jobs that this node does while it leads.
func (c *core) startJobs() {
	n := c.node
	c.janitor = &gc.Janitor{Garbage: n.machine.Garbage, Level: func() uint32 { return c.upgrade().due() }, Full: c.storageFull.Load, Pacer: &n.machine.Disk().Pacer}
	c.signals.Tokens, c.signals.Pacer, c.webhook.File = n.guard.Ending, &n.machine.Disk().Pacer, n.cfg.WebhookFile
	c.signals.Waits = c.health
	c.jobs = leader.Start(leader.Config{
		Await: c.proposer.AwaitTerm, Submit: c.proposer.Submit, View: n.machine.View, Now: c.now, Logger: n.log,
	}, leader.Jobs{
		"janitor":  c.janitor.Run,
		"sweeper":  gc.Sweep,
		"handover": c.handOverWhenSlow,
		"digest":   c.digests.Propose,
		"trail":    audit.Tidy,
		"members":  audit.TellMembers(c.configuredMembers, func() uint32 { return n.machine.Info().Level }),
		"quota":    ratelimit.Count,
		"health":   c.health.Run,
		"lease":    c.leases.Run,
		"signals":  c.signals.Run,
		"webhook":  c.webhook.Run,
	})
}
