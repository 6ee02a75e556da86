// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/archiveview"
)

const (
	flagDepth = "depth"
	flagSort  = "sort"
	flagBy    = "by"

	sortByName, sortBySize = "name", "size"
	byPrefix, byKind       = "prefix", "kind"
)

func sizesCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "sizes", Usage: "show what fills an archive, by prefix and by kind of record", ArgsUsage: "FILE [PREFIX]",
		Description: `The first table groups the agents by the first segments of their names. Without
PREFIX, it covers all namespaces, or --namespace if that flag is set. CONTENT is the
uncompressed size of the versions, and STORED the bytes of the histories in the file. TOTAL
adds the columns after STORED. Contents that forks share count for the first agent. A transaction
or a cut is divided among its agents, and a sender's session counts for its last recipient.

The second table has the totals by kind, regardless of --limit. For a whole archive they add
up to its size, before encryption and gzip. Records other than histories are compressed
together, so their shares are estimates. -o json prints the first table, unless --by is kind.

` + chainHelp + `

Examples:
   hawser snapshot sizes backup.hawser --sort size
   hawser snapshot sizes backup.hawser crew --depth 2 -o json
   hawser snapshot sizes backup.hawser --by kind -o json`,
		Flags: listFlags(
			&cli.IntFlag{Name: flagDepth, Value: 1, Usage: "group by `N` segments after PREFIX; 0 gives the totals"},
			&cli.StringFlag{Name: flagSort, Value: sortByName, Usage: "sort the prefixes by `ORDER`: name (ascending) or size (descending)"},
			&cli.StringFlag{Name: flagBy, Usage: "print only one `TABLE`: prefix or kind"},
		),
		Action: func(c *cli.Context) error {
			if depth := c.Int(flagDepth); depth < 0 {
				return cmdutil.UsageErrorf("--%s %d: must not be negative", flagDepth, depth)
			}
			if order := c.String(flagSort); order != sortByName && order != sortBySize {
				return cmdutil.UsageErrorf("--%s %q: must be name or size", flagSort, order)
			}
			if by := c.String(flagBy); c.IsSet(flagBy) && by != byPrefix && by != byKind {
				return cmdutil.UsageErrorf("--%s %q: must be prefix or kind", flagBy, by)
			}
			return prefixQuery(env, func(c *cli.Context, v archiveview.View, s archiveview.Selection) error {
				return printSizes(env, c, v, s)
			})(c)
		},
	}
}

func printSizes(env *cmdutil.Env, c *cli.Context, v archiveview.View, s archiveview.Selection) error {
	switch {
	case c.String(flagBy) == byKind:
		return printKindSizes(env, c, v, s)
	case c.String(flagBy) == byPrefix, cmdutil.WantsJSON(c):
		return printPrefixSizes(env, c, v, s)
	}
	if err := printPrefixSizes(env, c, v, s); err != nil {
		return err
	}
	if err := env.Printf("\n"); err != nil {
		return err
	}
	return printKindSizes(env, c, v, s)
}

func printPrefixSizes(env *cmdutil.Env, c *cli.Context, v archiveview.View, s archiveview.Selection) error {
	depth := min(c.Int(flagDepth), math.MaxInt16) // no name has more segments
	if s.Prefix != "" {
		depth += 1 + strings.Count(strings.TrimSuffix(s.Prefix, "/"), "/")
	}
	sizes := v.Sizes(c.Context, s.Namespace, s.Prefix, depth)
	if c.String(flagSort) == sortBySize {
		sizes = archiveview.Largest(c.Context, sizes, c.Int(cmdutil.FlagLimit))
	}
	return cmdutil.PrintList(env, c, sizes, func(s archiveview.Size) archiveview.Size { return s }, sizeColumns)
}

var sizeColumns = cmdutil.Columns[archiveview.Size]{
	Header: []string{"PREFIX", "AGENTS", "DELETED", "VERSIONS", "CONTENT", "STORED", "MESSAGES", "EFFECTS", "TXNS", "CUTS", "SESSIONS", "INDEX", "TOTAL"},
	Row: func(s archiveview.Size) []string {
		row := []string{s.Namespace + "/" + s.Prefix, cmdutil.FormatUint(s.Agents), cmdutil.FormatUint(s.Deleted), cmdutil.FormatUint(s.Versions)}
		for _, n := range []int64{
			s.ContentBytes, s.StoredBytes, s.MessageBytes, s.EffectBytes, s.TransactionBytes, s.CutBytes, s.SessionBytes, s.IndexBytes, s.TotalBytes,
		} {
			row = append(row, strconv.FormatInt(n, 10))
		}
		return row
	},
}

// printKindSizes prints the kinds of records, largest first.
func printKindSizes(env *cmdutil.Env, c *cli.Context, v archiveview.View, s archiveview.Selection) error {
	kinds, err := v.KindSizes(c.Context, s)
	if err != nil {
		return err
	}
	slices.SortStableFunc(kinds, func(a, b archiveview.KindSize) int { return cmp.Compare(b.Bytes, a.Bytes) })
	t := cmdutil.NewTable("KIND", "BYTES", "SHARE")
	for _, k := range kinds {
		t.Add(k.Kind, strconv.FormatInt(k.Bytes, 10), fmt.Sprintf("%.1f%%", k.Percent))
	}
	return env.ResultTable(c, kinds, t)
}
