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

// beyond asks for one more than limit, so that a list that was cut is noticed.
func beyond(limit int) client.ListOption {
	if limit == 0 {
		return client.Limit(0)
	}
	return client.Limit(limit + 1)
}

// listed is the action of a command that lists what find yields, as JSON or with
// table. find is given how many are asked for, 0 for all.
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

// atMost yields at most limit items of a sequence, all for 0, up to its first error. It
// says on stderr that there are more, so that no script takes a part for the whole
// unnoticed.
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

// streamList writes what writeJSON writes of a list of views, item by item, so that a list
// may be longer than memory. An error in between leaves the list open: what was written is
// no JSON then, so that nobody takes it for the whole.
func streamList[T, V any](p *program, items iter.Seq2[T, error], of func(T) V) error {
	return streamBetween(p, "", items, of, "")
}

// streamMember is streamList for a list that is the last member of the object head.
func streamMember[T, V any](p *program, head any, member string, items iter.Seq2[T, error], of func(T) V) error {
	text, err := safeJSON(head, "")
	if err != nil {
		return err
	}
	return streamBetween(p, fmt.Sprintf("%s,\n  %q: ", strings.TrimSuffix(text, "\n}"), member), items, of, "\n}")
}

// streamBetween writes a list between two texts. A list that follows a text is indented.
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
			_ = out.Flush() // the first error counts
			return err
		}
		next, end = ",", "\n"+indent+"]"
	}
	_, _ = out.WriteString(end + after + "\n") // its error stays, and Flush returns it
	if err := out.Flush(); err != nil {
		return fmt.Errorf("write the result: %w", err)
	}
	return nil
}

// collect returns all items, up to the first error.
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
