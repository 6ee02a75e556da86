// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cmdutil

import (
	"bufio"
	"context"
	"fmt"
	"iter"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/client"
)

// defaultListLimit is the default of --limit. It keeps the output to a few screens.
const defaultListLimit = 100

// LimitFlag returns the --limit flag of the list commands.
func LimitFlag() cli.Flag {
	return &cli.IntFlag{Name: FlagLimit, Value: defaultListLimit, Usage: "list at most `N` items; 0 lists all"}
}

// LimitFromFlag returns the value of --limit, where 0 means no limit.
func LimitFromFlag(c *cli.Context) (int, error) {
	n := c.Int(FlagLimit)
	if n < 0 {
		return 0, UsageErrorf("--%s %d: must not be negative", FlagLimit, n)
	}
	return n, nil
}

// LimitPlusOne requests one item more than limit, so that [Truncate] can detect a longer list. A limit of
// 0 requests all items.
func LimitPlusOne(limit int) client.ListOption {
	if limit == 0 {
		return client.Limit(0)
	}
	return client.Limit(limit + 1)
}

// ListAction returns the action of a list command. The action prints the items that the function
// find yields, as JSON or as a table. It passes the value of --limit to find, where 0 means no
// limit.
func ListAction[T, V any](
	env *Env, find func(context.Context, *cli.Context, *client.Client, int) iter.Seq2[T, error], view func(T) V, table Columns[T],
) cli.ActionFunc {
	return func(c *cli.Context) error {
		limit, err := LimitFromFlag(c)
		if err != nil {
			return err
		}
		return WithStreamingClient(c, func(ctx context.Context, conn *client.Client) error {
			return PrintList(env, c, find(ctx, c, conn, limit), view, table)
		})
	}
}

// PrintList prints at most --limit items, as JSON or as a table.
func PrintList[T, V any](env *Env, c *cli.Context, items iter.Seq2[T, error], view func(T) V, table Columns[T]) error {
	limit, err := LimitFromFlag(c)
	if err != nil {
		return err
	}
	items, noteOmitted := Truncate(env, limit, items)
	defer noteOmitted()
	if WantsJSON(c) {
		return streamList(env, items, view)
	}
	return StreamTable(env, items, table)
}

// Truncate yields at most limit items, or all items if limit is 0, and stops after an error. Call
// noteOmitted after printing the list. It reports omitted items on stderr, so that a partial list is not
// mistaken for the whole.
func Truncate[T any](env *Env, limit int, items iter.Seq2[T, error]) (_ iter.Seq2[T, error], noteOmitted func()) {
	isTruncated := false
	noteOmitted = func() {
		if isTruncated {
			Notef(env.Stderr, "hawser: showing only the first %d (--%s 0 lists all)\n", limit, FlagLimit)
		}
	}
	return func(yield func(T, error) bool) {
		n := 0
		for item, err := range items {
			if err == nil && limit > 0 && n == limit {
				isTruncated = true
				return
			}
			n++
			if !yield(item, err) || err != nil {
				return
			}
		}
	}, noteOmitted
}

// streamList writes the same output as [Env.WriteJSON] for a list, but item by item, so that the
// list need not fit in memory. After an error it leaves the list unterminated, so that the partial
// output is not valid JSON.
func streamList[T, V any](env *Env, items iter.Seq2[T, error], of func(T) V) error {
	return streamBetween(env, "", items, of, "")
}

// StreamListField writes head as a JSON object with one additional field. The argument member is
// the key of that field, and the streamed list of items is its value.
func StreamListField[T, V any](env *Env, head any, member string, items iter.Seq2[T, error], of func(T) V) error {
	text, err := safeJSON(head, "")
	if err != nil {
		return err
	}
	return streamBetween(env, fmt.Sprintf("%s,\n  %q: ", strings.TrimSuffix(text, "\n}"), member), items, of, "\n}")
}

// streamBetween writes the items as a JSON list between the strings before and after. The list is
// indented if before is not empty.
func streamBetween[T, V any](env *Env, before string, items iter.Seq2[T, error], of func(T) V, after string) error {
	indent := ""
	if before != "" {
		indent = "  "
	}
	out := bufio.NewWriter(env.Stdout)
	next, end := before+"[", before+"[]"
	for item, err := range items {
		var text string
		if err == nil {
			text, err = safeJSON(of(item), indent+"  ")
		}
		if err == nil {
			err = writeResult(out, next+"\n  "+indent+env.stale.mark(text, indent+"  "))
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

// Collect returns all items, or the first error.
func Collect[T any](items iter.Seq2[T, error]) (all []T, _ error) {
	for item, err := range items {
		if err != nil {
			return nil, err
		}
		all = append(all, item)
	}
	return all, nil
}

// Filter yields the items that keep accepts, and all errors.
func Filter[T any](items iter.Seq2[T, error], keep func(T) bool) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		for item, err := range items {
			if (err != nil || keep(item)) && !yield(item, err) {
				return
			}
		}
	}
}

// Map yields the result of convert for each item, and stops after an error.
func Map[T, V any](items iter.Seq2[T, error], convert func(T) (V, error)) iter.Seq2[V, error] {
	return func(yield func(V, error) bool) {
		for item, err := range items {
			var value V
			if err == nil {
				value, err = convert(item)
			}
			if !yield(value, err) || err != nil {
				return
			}
		}
	}
}

// HasItem reports whether items yields an item. It reads only the first.
func HasItem[T any](items iter.Seq2[T, error]) (bool, error) {
	for _, err := range items {
		return err == nil, err
	}
	return false, nil
}
