// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"math"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/archiveview"
	"github.com/hawserdb/hawser/internal/increment"
	"github.com/hawserdb/hawser/snapshot"
)

const flagDepth = "depth"

func sizesCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "sizes", Usage: "show the sizes of the histories in an archive, by prefix", ArgsUsage: "FILE [PREFIX]",
		Description: `Groups the agents by the first segments of their names. Without PREFIX, it covers
all namespaces, or --namespace if that flag is set. CONTENT is the total size of the
versions, and STORED their bytes in the file. Contents that forks share count for the
first agent. Messages and effects do not count.

` + chainHelp + `

Examples:
   hawser snapshot sizes backup.hawser
   hawser snapshot sizes backup.hawser crew --depth 2 -o json`,
		Flags: listFlags(&cli.IntFlag{Name: flagDepth, Value: 1, Usage: "group by `N` segments after PREFIX; 0 gives the totals"}),
		Action: func(c *cli.Context) error {
			namespace, prefix, err := selection(c, c.Args().Get(1))
			if err != nil {
				return err
			}
			depth := min(c.Int(flagDepth), math.MaxInt16) // no name has more segments
			if depth < 0 {
				return cmdutil.UsageErrorf("--%s %d: must not be negative", flagDepth, depth)
			}
			if prefix != "" {
				depth += 1 + strings.Count(strings.TrimSuffix(prefix, "/"), "/")
			}
			return withArchive(env, c, increment.Selection{Namespace: namespace, Prefix: prefix}, func(a *snapshot.Archive) error {
				sizes := archiveview.Of(a).Sizes(c.Context, namespace, prefix, depth)
				return cmdutil.PrintList(env, c, sizes, func(s archiveview.Size) archiveview.Size { return s }, sizeColumns)
			})
		},
	}
}

var sizeColumns = cmdutil.Columns[archiveview.Size]{
	Header: []string{"PREFIX", "AGENTS", "DELETED", "VERSIONS", "CONTENT", "STORED"},
	Row: func(s archiveview.Size) []string {
		return []string{
			s.Namespace + "/" + s.Prefix, cmdutil.FormatUint(s.Agents), cmdutil.FormatUint(s.Deleted), cmdutil.FormatUint(s.Versions),
			strconv.FormatInt(s.ContentBytes, 10), strconv.FormatInt(s.StoredBytes, 10),
		}
	},
}
