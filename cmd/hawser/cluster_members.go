// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"strconv"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/rpc/jsonview"
)

func (p *program) clusterMembers() *cli.Command {
	return &cli.Command{
		Name: "members", Usage: "list the nodes of the cluster",
		Description: "Examples:\n   hawser cluster members\n   hawser cluster members -o json",
		Action: online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			members, err := conn.Cluster().Members(ctx)
			if err != nil {
				return err
			}
			if wantsJSON(c) {
				return p.writeJSON(jsonview.All(members, jsonview.OfMember))
			}
			return p.printMembers(members, 0)
		}),
	}
}

// printMembers prints the nodes as a table. A node's lag is the number of log entries by which it
// is behind the most advanced node. Nodes report their index periodically, so a small lag only
// reflects the age of the report.
func (p *program) printMembers(members []client.Member, furthest uint64) error {
	for _, m := range members {
		furthest = max(furthest, m.AppliedIndex)
	}
	t := newTable("NAME", "ID", "ROLE", "LEADER", "LIVENESS", "CLIENTS", "PEERS", "GOSSIP", "HTTP", "APPLIED", "LAG", "VERSION")
	for _, m := range members {
		leader, lag := "", ""
		if m.Leader {
			leader = "*"
		}
		if m.AppliedIndex > 0 {
			lag = strconv.FormatUint(furthest-m.AppliedIndex, 10)
		}
		t.add(m.Name, m.ID, m.Role.String(), leader, m.Liveness.String(),
			m.ClientAddress, m.PeerAddress, m.GossipAddress, m.HTTPAddress, optional(m.AppliedIndex), lag, m.Version)
	}
	return t.write(p.stdout)
}
