// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
)

func (p *program) agentList() *cli.Command {
	return &cli.Command{
		Name: "list", Usage: "list the agents of a namespace", ArgsUsage: "[PREFIX]",
		Description: "PREFIX is whole segments of a name: \"crew\" lists crew and crew/a, not crewman.\n\n" +
			"Examples:\n   hawser agent list\n   hawser agent list crew -o json\n   hawser agent list --sort size --limit 10",
		Flags: []cli.Flag{limitFlag(), &cli.BoolFlag{Name: flagAllNamespaces, Usage: "all namespaces, not only --namespace"}, &cli.StringFlag{
			Name: flagSort, Value: "name", Usage: "list by `ORDER`: name, or in descending order size (bytes stored), versions or saved (time)",
		}},
		Action: func(c *cli.Context) error {
			if order := c.String(flagSort); agentOrders[order] == nil && order != "name" {
				return usageErrorf("--%s %q: name, size, versions or saved", flagSort, order)
			}
			table := agentColumns
			if c.Bool(flagAllNamespaces) {
				if c.IsSet(flagNamespace) {
					return usageErrorf("--%s excludes --%s", flagAllNamespaces, flagNamespace)
				}
				table.row = func(a hawser.Agent) []string {
					row := agentColumns.row(a)
					row[0] = a.ID.String()
					return row
				}
			}
			return listed(p, findAgents, viewAgent, table)(c)
		},
	}
}

func findAgents(ctx context.Context, c *cli.Context, conn *client.Client, limit int) iter.Seq2[hawser.Agent, error] {
	prefix := c.Args().First()
	if _, err := hawser.NewPrefix(prefix); err == nil { // select the same agents as "retention set" does for this prefix
		prefix = strings.TrimSuffix(prefix, "/")
	}
	agents := conn.Agents
	if c.Bool(flagAllNamespaces) {
		agents = conn.AllAgents
	}
	if compare := agentOrders[c.String(flagSort)]; compare != nil {
		return first(limit, agents(ctx, prefix), compare)
	}
	return agents(ctx, prefix, beyond(limit))
}

const flagSort = "sort"

// agentOrders maps the values of --sort to comparisons, which sort in descending order. It has no
// entry for "name", the order in which agents arrive.
var agentOrders = map[string]func(a, b hawser.Agent) int{
	"size":     func(a, b hawser.Agent) int { return cmp.Compare(b.StoredSize, a.StoredSize) },
	"versions": func(a, b hawser.Agent) int { return cmp.Compare(b.Versions, a.Versions) },
	"saved":    func(a, b hawser.Agent) int { return savedAt(b).Compare(savedAt(a)) },
}

func savedAt(a hawser.Agent) time.Time {
	if a.Version == nil {
		return time.Time{}
	}
	return a.Version.CreatedAt
}

// first yields the first limit+1 items in the order of compare, or all items if limit is 0. The
// extra item lets the caller detect truncation. Memory use is proportional to limit. The sort is
// stable.
func first[T any](limit int, items iter.Seq2[T, error], compare func(a, b T) int) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		var held []T
		order := func() {
			slices.SortStableFunc(held, compare)
			if limit > 0 && len(held) > limit+1 {
				clear(held[limit+1:])
				held = held[:limit+1]
			}
		}
		for item, err := range items {
			if err != nil {
				yield(item, err)
				return
			}
			if held = append(held, item); limit > 0 && len(held) > 2*limit+1000 {
				order()
			}
		}
		order()
		for _, item := range held {
			if !yield(item, nil) {
				return
			}
		}
	}
}

var agentColumns = columns[hawser.Agent]{
	[]string{"AGENT", "HEAD", "VERSIONS", "STORED", "CREATED", "SAVED"},
	func(a hawser.Agent) []string {
		return []string{a.ID.Name, number(a.Head), number(a.Versions), strconv.FormatInt(a.StoredSize, 10), clock(a.CreatedAt), clock(savedAt(a))}
	},
}
