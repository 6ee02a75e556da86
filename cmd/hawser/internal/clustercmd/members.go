// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package clustercmd

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/jsonview"
	"github.com/hawserdb/hawser/internal/config"
)

// MembersCommand returns the "hawser cluster members" command.
func MembersCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "members", Usage: "list the nodes of the cluster",
		Description: "Examples:\n   hawser cluster members\n   hawser cluster members -o json\n   hawser cluster members --without n4,n5",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "without", Usage: "exit with 1 if one of these `NODES` is a member: names or ids, separated by commas"},
		},
		Action: cmdutil.Online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			members, err := conn.Cluster().Members(ctx)
			if err != nil {
				return err
			}
			if err := checkRemoved(members, config.Split(c.String("without"))); err != nil {
				return err
			}
			if cmdutil.WantsJSON(c) {
				return env.WriteJSON(jsonview.All(members, jsonview.OfMember))
			}
			return printMembers(env, members, 0)
		}),
	}
}

// checkRemoved returns an error if one of nodes is a member. The error lists the commands that
// remove those members.
func checkRemoved(members []client.Member, nodes []string) error {
	var names, commands []string
	for _, m := range members {
		if slices.Contains(nodes, m.Name) || slices.Contains(nodes, m.ID) {
			names = append(names, m.Name)
			commands = append(commands, string(hawser.Suggest("hawser cluster remove", []string{m.ID})))
		}
	}
	if len(names) == 0 {
		return nil
	}
	return cmdutil.WithHint(fmt.Errorf("the cluster still has these members: %s", strings.Join(names, ", ")),
		"remove them before you shut them down: %s", strings.Join(commands, " && "))
}

// printMembers prints the nodes as a table. A node's lag is the number of log entries by which it
// is behind the most advanced node. Nodes report their index periodically, so a small lag only
// reflects the age of the report.
func printMembers(env *cmdutil.Env, members []client.Member, furthest uint64) error {
	for _, m := range members {
		furthest = max(furthest, m.AppliedIndex)
	}
	columns := []string{"NAME", "ID", "ROLE", "LEADER", "LIVENESS", "CLIENTS", "PEERS", "GOSSIP", "HTTP", "APPLIED", "LAG", "VERSION"}
	if slices.ContainsFunc(members, func(m client.Member) bool { return describeZone(m) != "" }) {
		columns = append(columns, "ZONE")
	}
	t := cmdutil.NewTable(columns...)
	for _, m := range members {
		leader, lag := "", ""
		if m.Leader {
			leader = "*"
		}
		if m.AppliedIndex > 0 {
			lag = strconv.FormatUint(furthest-m.AppliedIndex, 10)
		}
		row := []string{
			m.Name, m.ID, m.Role.String(), leader, m.Liveness.String(),
			m.ClientAddress, m.PeerAddress, m.GossipAddress, m.HTTPAddress, cmdutil.FormatNonZero(m.AppliedIndex), lag, m.Version, describeZone(m),
		}
		t.Add(row[:len(columns)]...)
	}
	return t.Write(env.Stdout)
}

func describeZone(m client.Member) string {
	if m.NeverVote {
		return strings.TrimSpace(m.Zone + " (never votes)")
	}
	return m.Zone
}

// TransferCommand returns the "hawser cluster transfer" command.
func TransferCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "transfer", Usage: "transfer leadership to another voter", ArgsUsage: "[NODE]",
		Description: `NODE is the ID or the name of a voter. Without NODE, the leader chooses the most
up-to-date voter.

Examples:
   hawser cluster transfer
   hawser cluster transfer n2`,
		Action: cmdutil.Online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			node := c.Args().First()
			if err := conn.Cluster().TransferLeadership(ctx, node); err != nil {
				return err
			}
			if node == "" {
				return printChange(env, c, "transfer", "transferred leadership to the most up-to-date voter; \"hawser cluster members\" shows the new leader")
			}
			return printChange(env, c, "transfer", cmdutil.Escape(node)+" leads")
		}),
	}
}

// PromoteCommand returns the "hawser cluster promote" command.
func PromoteCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "promote", Usage: "promote standbys to voters", ArgsUsage: "NODE [NODE...]",
		Description: "NODE is the ID or the name of a standby. Promoting a voter changes nothing.\n" +
			"With several nodes, the command first waits until all have caught up, for at\nmost --timeout. A node with --never-vote is refused.\n\n" +
			"The cluster maintains its current number of voters, and replaces voters that fail.\nIf that number is even, the cluster maintains one voter fewer. With zones, it\n" +
			"demotes that voter after 30 s, so promote two nodes in one command.\n\n" +
			"Examples:\n   hawser cluster promote n3\n   hawser cluster promote n2 n3",
		Action: cmdutil.Online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			if nodes := c.Args().Slice(); len(nodes) > 1 {
				if err := conn.Cluster().PromoteAll(ctx, nodes...); err != nil {
					return err
				}
				return printChange(env, c, "promote", cmdutil.Escape(strings.Join(nodes, ", "))+" are voters")
			}
			node := c.Args().First()
			if err := conn.Cluster().Promote(ctx, node); err != nil {
				return err
			}
			return printChange(env, c, "promote", cmdutil.Escape(node)+" is a voter")
		}),
	}
}

// RemoveCommand returns the "hawser cluster remove" command.
func RemoveCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "remove", Usage: "remove a node from the cluster", ArgsUsage: "NODE",
		Description: `NODE is a node's ID, or its name if the name is unique. Without --force, the
cluster refuses a removal that would leave it without a quorum of live voters.

Example:
   hawser cluster remove n3`,
		Flags: []cli.Flag{&cli.BoolFlag{Name: "force", Usage: "remove the node even if the cluster would lose quorum"}},
		Action: cmdutil.Online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			node := c.Args().First()
			if err := conn.Cluster().Remove(ctx, node, c.Bool("force")); err != nil {
				return err
			}
			return printChange(env, c, "remove", cmdutil.Escape(node)+" is removed; its process exits automatically")
		}),
	}
}

// printChange prints the confirmation of a membership change. JSON output contains action, and
// plain output contains text.
func printChange(env *cmdutil.Env, c *cli.Context, action, text string) error {
	var several []string
	if c.NArg() > 1 {
		several = c.Args().Slice()
	}
	return env.Result(c, struct {
		Action string   `json:"action"`
		Node   string   `json:"node"`
		Nodes  []string `json:"nodes,omitempty"`
		Done   bool     `json:"done"`
	}{action, c.Args().First(), several, true}, "%s\n", text)
}
