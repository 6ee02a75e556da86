// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agentcmd

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
)

// WatchCommand returns the "hawser watch" command.
func WatchCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "watch", Usage: "print events as they happen", ArgsUsage: "[PREFIX]",
		Description: `Prints one line for each event until interrupted. The command watches the agents and
locks of the namespace, or only those below PREFIX. With --output json every line is an
object with a cursor. Pass a cursor to --after to resume from there, on any node and up to
an hour later.

Examples:
   hawser watch
   hawser watch crew --kind VERSION_SAVED --kind CLAIM_GRANTED -o json`,
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "name", Usage: "show only events of the agent or lock `NAME`"},
			&cli.StringSliceFlag{Name: "kind", Usage: "show only events of `KIND`; can be repeated"},
			&cli.StringFlag{Name: "after", Usage: "resume after `CURSOR`", DefaultText: "now"},
			&cli.IntFlag{Name: "count", Usage: "exit after `N` events", DefaultText: "never"},
		},
		Action: func(c *cli.Context) error {
			options, err := watchOptions(c)
			if err != nil {
				return err
			}
			return cmdutil.WithoutTimeout(c, func(conn *client.Client) error { return printEvents(c.Context, env, c, conn, options) })
		},
	}
}

func watchOptions(c *cli.Context) ([]client.WatchOption, error) {
	var options []client.WatchOption
	if prefix := c.Args().First(); prefix != "" {
		options = append(options, client.Prefix(prefix))
	}
	if name := c.String("name"); name != "" {
		options = append(options, client.Name(name))
	}
	kinds := hawser.EventKinds()
	for _, text := range c.StringSlice("kind") {
		i := slices.IndexFunc(kinds, func(k hawser.EventKind) bool { return strings.EqualFold(k.String(), text) })
		if i < 0 {
			return nil, cmdutil.UsageErrorf("--kind %q: must be one of %v", text, kinds)
		}
		options = append(options, client.Kinds(kinds[i]))
	}
	cursor, err := hawser.ParseCursor(c.String("after"))
	return append(options, client.After(cursor)), err
}

func printEvents(ctx context.Context, env *cmdutil.Env, c *cli.Context, conn *client.Client, options []client.WatchOption) error {
	left := c.Int("count")
	for batch, err := range conn.Watch(ctx, options...) {
		if ctx.Err() != nil {
			return nil // an interrupt is the normal way to end a watch
		}
		if err != nil {
			return err
		}
		for i, e := range batch.Events {
			cursor := ""
			if i+1 == len(batch.Events) || batch.Events[i+1].Revision != e.Revision {
				cursor = hawser.Cursor{Generation: batch.Cursor.Generation, Revision: e.Revision}.String()
			}
			if err := printEvent(env, e, cursor, cmdutil.WantsJSON(c)); err != nil {
				return err
			}
			if left--; left == 0 {
				return nil
			}
		}
	}
	return nil
}

func printEvent(env *cmdutil.Env, e hawser.Event, cursor string, asJSON bool) error {
	v := cmdutil.NewEventView(e, cursor)
	if asJSON {
		return env.WriteLine(v)
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%s %d %s %s", cmdutil.FormatTime(e.Time), e.Revision, e.Kind, e.Name.Name)
	switch {
	case v.Health != "":
		fmt.Fprintf(&b, " %s", v.Health)
	case e.Last > e.Number:
		fmt.Fprintf(&b, "@%d-%d", e.Number, e.Last)
	case e.Number != 0:
		fmt.Fprintf(&b, "@%d", e.Number)
	}
	for _, detail := range []struct {
		name  string
		there bool
		value any
	}{
		{"bytes", e.Kind == hawser.EventVersionSaved || e.Kind == hawser.EventMessageSent, e.Size},
		{"instance", e.Instance != "", e.Instance},
		{"fence", e.Token != 0, e.Token},
		{"txn", e.Txn != "", e.Txn},
		{"effect", e.Effect != "", e.Effect},
		{"reason", e.Reason != "", fmt.Sprintf("%q", e.Reason)},
	} {
		if detail.there {
			fmt.Fprintf(&b, " %s=%v", detail.name, detail.value)
		}
	}
	return env.Printf("%s\n", cmdutil.Escape(b.String()))
}
