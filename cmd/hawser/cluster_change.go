// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/client"
)

func (p *program) clusterTransfer() *cli.Command {
	return &cli.Command{
		Name: "transfer", Usage: "hand the leadership to another voter", ArgsUsage: "[NODE]",
		Description: `NODE is the id or the name of a voter. Without NODE the leader chooses the most
up-to-date voter.

Examples:
   hawser cluster transfer
   hawser cluster transfer n2`,
		Action: online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			node := c.Args().First()
			if err := conn.Cluster().TransferLeadership(ctx, node); err != nil {
				return err
			}
			if node == "" {
				return p.changed(c, "transfer", "the leadership is handed to the voter that follows best; \"hawser cluster members\" shows it")
			}
			return p.changed(c, "transfer", escape(node)+" leads")
		}),
	}
}

func (p *program) clusterPromote() *cli.Command {
	return &cli.Command{
		Name: "promote", Usage: "make a standby a voter", ArgsUsage: "NODE",
		Description: "NODE is the id or the name of a standby. Promoting a voter changes nothing.\n\n" +
			"The cluster keeps as many voters as it has and replaces those that die. If the number is even, it keeps one voter fewer.\n\n" +
			"Example:\n   hawser cluster promote n3",
		Action: online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			node := c.Args().First()
			if err := conn.Cluster().Promote(ctx, node); err != nil {
				return err
			}
			return p.changed(c, "promote", escape(node)+" is a voter")
		}),
	}
}

func (p *program) clusterRemove() *cli.Command {
	return &cli.Command{
		Name: "remove", Usage: "take a node out of the cluster", ArgsUsage: "NODE",
		Description: `NODE is a node's id, or its name if the name is unique. Without --force the
cluster refuses a removal that would leave no live majority.

Example:
   hawser cluster remove n3`,
		Flags: []cli.Flag{&cli.BoolFlag{Name: "force", Usage: "remove it even if too few live voters are left"}},
		Action: online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			node := c.Args().First()
			if err := conn.Cluster().Remove(ctx, node, c.Bool("force")); err != nil {
				return err
			}
			return p.changed(c, "remove", escape(node)+" is removed; its process stops by itself")
		}),
	}
}

// changed confirms a membership change: it prints action as JSON, or text otherwise.
func (p *program) changed(c *cli.Context, action, text string) error {
	return p.result(c, struct {
		Action string `json:"action"`
		Node   string `json:"node"`
		Done   bool   `json:"done"`
	}{action, c.Args().First(), true}, "%s\n", text)
}
