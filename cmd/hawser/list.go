// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bufio"
	"context"
	"fmt"
	"iter"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/client"
)

const flagLimit = "limit"

// defaultListLimit keeps a list on a few screens; --limit 0 lists all.
const defaultListLimit = 100

func limitFlag() cli.Flag {
	return &cli.IntFlag{Name: flagLimit, Value: defaultListLimit, Usage: "list at most `N`; 0 lists all"}
}

func limitOf(c *cli.Context) (int, error) {
	n := c.Int(flagLimit)
	if n < 0 {
		return 0, usageErrorf("--%s %d: is negative", flagLimit, n)
	}
	return n, nil
}

// beyond requests one item more than limit, so that [Truncate] can detect a longer list. A limit of
// 0 requests all items.
func beyond(limit int) client.ListOption {
	if limit == 0 {
		return client.Limit(0)
	}
	return client.Limit(limit + 1)
}

// listed returns the action of a command that prints the items from find, as JSON or as a table.
// find receives the value of --limit, where 0 means no limit.
func listed[T, V any](
	p *program, find func(context.Context, *cli.Context, *client.Client, int) iter.Seq2[T, error], view func(T) V, table columns[T],
) cli.ActionFunc {
	return func(c *cli.Context) error {
		limit, err := limitOf(c)
		if err != nil {
			return err
		}
		return withAnswers(c, func(ctx context.Context, conn *client.Client) error {
			items := atMost(p, limit, find(ctx, c, conn, limit))
			if wantsJSON(c) {
				return streamList(p, items, view)
			}
			return streamTable(p, items, table)
		})
	}
}

// atMost yields at most limit items, or all items if limit is 0, and stops after an error. It
// reports omitted items on stderr, so that a partial list is not mistaken for the whole.
func atMost[T any](p *program, limit int, items iter.Seq2[T, error]) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		n := 0
		for item, err := range items {
			if err == nil && limit > 0 && n == limit {
				say(p.stderr, "hawser: there are more; these are the first %d (--%s 0 lists all)\n", limit, flagLimit)
				return
			}
			n++
			if !yield(item, err) || err != nil {
				return
			}
		}
	}
}

// streamList writes the same output as [Env.WriteJSON] for a list, but item by item, so that the
// list need not fit in memory. After an error it leaves the list unterminated, so that the partial
// output is not valid JSON.
func streamList[T, V any](p *program, items iter.Seq2[T, error], of func(T) V) error {
	return streamBetween(p, "", items, of, "")
}

// streamMember writes the JSON object head with one additional, last field. The field is named
// member and streams items as a list.
func streamMember[T, V any](p *program, head any, member string, items iter.Seq2[T, error], of func(T) V) error {
	text, err := safeJSON(head, "")
	if err != nil {
		return err
	}
	return streamBetween(p, fmt.Sprintf("%s,\n  %q: ", strings.TrimSuffix(text, "\n}"), member), items, of, "\n}")
}

// streamBetween writes a JSON list between before and after. It indents the list if before is not
// empty.
func streamBetween[T, V any](p *program, before string, items iter.Seq2[T, error], of func(T) V, after string) error {
	indent := ""
	if before != "" {
		indent = "  "
	}
	out := bufio.NewWriter(p.stdout)
	next, end := before+"[", before+"[]"
	for item, err := range items {
		var text string
		if err == nil {
			text, err = safeJSON(of(item), indent+"  ")
		}
		if err == nil {
			err = writeResult(out, next+"\n  "+indent+p.stale.mark(text, indent+"  "))
		}
		if err != nil {
			_ = out.Flush() // the first error takes precedence
			return err
		}
		next, end = ",", "\n"+indent+"]"
	}
	_, _ = out.WriteString(end + after + "\n") // Flush returns any error
	if err := out.Flush(); err != nil {
		return fmt.Errorf("write the result: %w", err)
	}
	return nil
}

// collect returns all items, or the first error.
func collect[T any](items iter.Seq2[T, error]) (all []T, _ error) {
	for item, err := range items {
		if err != nil {
			return nil, err
		}
		all = append(all, item)
	}
	return all, nil
}

// only yields the items that keep accepts, and all errors.
func only[T any](items iter.Seq2[T, error], keep func(T) bool) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		for item, err := range items {
			if (err != nil || keep(item)) && !yield(item, err) {
				return
			}
		}
	}
}
