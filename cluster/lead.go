// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"github.com/hawserdb/hawser/cluster/janitor"
	"github.com/hawserdb/hawser/cluster/lead"
	"github.com/hawserdb/hawser/cluster/quota"
	"github.com/hawserdb/hawser/cluster/trail"
)

// startJobs starts the jobs that this node does while it leads.
func (c *core) startJobs() {
	n := c.node
	c.janitor = &janitor.Janitor{Garbage: n.machine.Garbage, Level: func() uint32 { return c.upgrade().due() }, Full: c.storageFull.Load, Pacer: &n.machine.Disk().Pacer}
	c.signals.Tokens, c.signals.Pacer, c.webhook.File = n.guard.Ending, &n.machine.Disk().Pacer, n.cfg.WebhookFile
	c.signals.Waits = c.health
	c.jobs = lead.Start(lead.Config{
		Await: c.proposer.AwaitTerm, Submit: c.proposer.Submit, View: n.machine.View, Now: c.now, Logger: n.log,
	}, lead.Jobs{
		"janitor":  c.janitor.Run,
		"sweeper":  janitor.Sweep,
		"handover": c.handOverWhenSlow,
		"digest":   c.digests.Propose,
		"trail":    trail.Tidy,
		"members":  trail.TellMembers(c.configuredMembers, func() uint32 { return n.machine.Info().Level }),
		"quota":    quota.Count,
		"health":   c.health.Run,
		"lease":    c.leases.Run,
		"signals":  c.signals.Run,
		"webhook":  c.webhook.Run,
	})
}
