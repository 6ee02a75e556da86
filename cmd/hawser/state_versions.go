// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"iter"
	"strconv"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
)

func (p *program) stateVersions() *cli.Command {
	return &cli.Command{
		Name: "versions", Usage: "list the versions of an agent, newest first", ArgsUsage: "AGENT",
		Description: "Examples:\n   hawser state versions researcher-7\n   hawser state versions researcher-7 --limit 5 -o json\n   hawser state versions researcher-7 --label step=2",
		Flags: []cli.Flag{
			limitFlag(),
			&cli.StringSliceFlag{Name: flagLabel, KeepSpace: true, Usage: "list only versions with the label `KEY=VALUE`; may be given repeatedly"},
		},
		Action: listed(p, func(ctx context.Context, c *cli.Context, conn *client.Client, limit int) iter.Seq2[hawser.Version, error] {
			labels, err := labelsOf(c)
			if err != nil {
				return func(yield func(hawser.Version, error) bool) { yield(hawser.Version{}, err) }
			}
			options := []client.ListOption{beyond(limit)}
			for key, value := range labels {
				options = append(options, client.HasLabel(key, value))
			}
			return conn.Agent(c.Args().First()).Versions(ctx, options...)
		}, viewVersion, versionColumns),
	}
}

var versionColumns = columns[hawser.Version]{
	[]string{"VERSION", "CREATED", "SIZE", "STORED", "STATE", "SHA256", "INSTANCE", "LABELS"},
	func(v hawser.Version) []string {
		return []string{
			number(v.Number), clock(v.CreatedAt), strconv.FormatInt(v.Size, 10), strconv.FormatInt(v.StoredSize, 10),
			stateText(v), v.SHA256.String()[:12], v.Instance, labelList(v.Labels),
		}
	},
}
