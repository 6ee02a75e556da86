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
func (n *Node) startJobs() {
	n.janitor = &gc.Janitor{Garbage: n.machine.Garbage, Level: func() uint32 { return n.upgrade().Due() }, Full: n.storageFull.Load, Pacer: &n.machine.Disk().Pacer}
	n.signals.Tokens, n.signals.Pacer, n.webhook.File = n.guard.Ending, &n.machine.Disk().Pacer, n.cfg.WebhookFile
	n.signals.Waits = n.health
	n.jobs = leader.Start(leader.Config{
		Await: n.proposer.AwaitTerm, Submit: n.proposer.Submit, View: n.machine.View, Now: n.now, Logger: n.log,
	}, leader.Jobs{
		"janitor":  n.janitor.Run,
		"sweeper":  gc.Sweep,
		"handover": n.handOverWhenSlow,
		"digest":   n.digests.Propose,
		"trail":    audit.Tidy,
		"members":  audit.TellMembers(n.configuredMembers, func() uint32 { return n.machine.Info().Level }),
		"quota":    ratelimit.Count,
		"health":   n.health.Run,
		"lease":    n.leases.Run,
		"signals":  n.signals.Run,
		"webhook":  n.webhook.Run,
	})
}
