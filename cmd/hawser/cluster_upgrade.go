// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cluster"
)

// holdManual is the value of --hold-upgrade that holds the upgrade indefinitely.
const holdManual = "manual"

func (p *program) clusterFinishUpgrade() *cli.Command {
	return &cli.Command{
		Name: "finish-upgrade", Usage: "finish an upgrade that --hold-upgrade has held back",
		Description: `New features work from then on, and no node can go back to the earlier version.
Every node must run the new version and answer the leader. If the upgrade is final
already, the command changes nothing.

Example:
   hawser cluster finish-upgrade`,
		Action: online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			level, err := conn.Cluster().FinishUpgrade(ctx)
			switch {
			case errors.Is(err, hawser.ErrUnimplemented):
				return hint(err, "a node still runs an earlier version; \"hawser cluster members\" shows which")
			case err != nil:
				return err
			}
			return p.result(c, struct {
				FeatureLevel uint32 `json:"feature_level"`
			}{level}, "the upgrade is final: the cluster has feature level %d\n", level)
		}),
	}
}

// holdOf parses --hold-upgrade.
func holdOf(c *cli.Context) (time.Duration, error) {
	text := c.String(flagHoldUpgrade)
	switch text {
	case "":
		return 0, nil
	case holdManual:
		return cluster.HoldUntilFinished, nil
	}
	hold, err := parseAge(flagHoldUpgrade, text)
	if err != nil {
		return 0, usageErrorf("--%s %q: is neither a time, such as 90m or 2d, nor %q", flagHoldUpgrade, text, holdManual)
	}
	return hold, nil
}
