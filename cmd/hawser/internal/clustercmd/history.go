// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package clustercmd

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/jsonview"
)

const (
	flagUntil    = "until"
	flagMarkdown = "markdown"
)

// HistoryCommand returns the "hawser cluster history" command.
func HistoryCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "history", Usage: "list cluster events, such as elections, node failures and owner changes",
		Description: `Lists events that no client requested, oldest first: elections and their
reasons, nodes that joined, stopped responding or left, agents that lost their owners,
refused writes, quarantines, and conditions such as a slow disk. "hawser audit" lists
the requests of users and programs.

TIME is an age such as 2h or 3d, a time such as 2026-01-31T03:00:00Z, or a local time
such as 03:00, which means the most recent 03:00. With --output json, each line is a
JSON object.

Examples:
   hawser cluster history --since 03:00 --until 03:30
   hawser cluster history --since 7d --agent crew/a
   hawser cluster history --since 03:00 --markdown >post-mortem.md`,
		Flags: []cli.Flag{
			&cli.StringFlag{Name: cmdutil.FlagSince, Usage: "start at this `TIME`", Value: "1d"},
			&cli.StringFlag{Name: flagUntil, Usage: "end before this `TIME`", DefaultText: "now"},
			&cli.StringFlag{Name: cmdutil.FlagAgent, Usage: "show only events for `AGENT`; a name that ends with a slash is a prefix"},
			&cli.BoolFlag{Name: flagMarkdown, Usage: "print a Markdown table, for a post-mortem"},
		},
		Action: func(c *cli.Context) error { return runHistory(env, c) },
	}
}

func runHistory(env *cmdutil.Env, c *cli.Context) error {
	if c.Bool(flagMarkdown) && cmdutil.WantsJSON(c) {
		return cmdutil.UsageErrorf("--%s and --%s json are mutually exclusive", flagMarkdown, cmdutil.FlagOutput)
	}
	now, q := time.Now(), client.HistoryQuery{Agent: c.String(cmdutil.FlagAgent)}
	if c.IsSet(cmdutil.FlagNamespace) {
		q.Namespace = c.String(cmdutil.FlagNamespace)
	}
	var err error
	if q.Since, err = cmdutil.ParseTime(cmdutil.FlagSince, c.String(cmdutil.FlagSince), now); err != nil {
		return err
	}
	if q.Before, err = cmdutil.ParseEnd(flagUntil, c.String(flagUntil), q.Since, now); err != nil {
		return err
	}
	if !q.Before.IsZero() && q.Before.Before(q.Since) {
		return cmdutil.UsageErrorf("--%s %s is before --%s %s", flagUntil, cmdutil.FormatTime(q.Before), cmdutil.FlagSince, cmdutil.FormatTime(q.Since))
	}
	cmdutil.NoteOpenEnd(c, flagUntil, q.Before)
	return cmdutil.WithStreamingClient(c, func(ctx context.Context, conn *client.Client) error {
		if err := printHistory(env, c, conn.Cluster().History(ctx, q), q); err != nil {
			return err
		}
		if advice := cmdutil.ClusterReadAdvice(ctx, conn); advice != "" {
			cmdutil.Notef(env.Stderr, "the list omits node conditions, and agents that you may not read: %s\n", cmdutil.Escape(advice))
		}
		return nil
	})
}

func printHistory(env *cmdutil.Env, c *cli.Context, events iter.Seq2[client.Moment, error], q client.HistoryQuery) error {
	switch {
	case cmdutil.WantsJSON(c):
		return writeHistoryJSON(env, events)
	case c.Bool(flagMarkdown):
		return writeMarkdown(env, events, q)
	}
	return cmdutil.StreamTable(env, events, cmdutil.Columns[client.Moment]{
		Header: []string{"TIME", "KIND", "WHAT HAPPENED"},
		Row:    func(m client.Moment) []string { return []string{cmdutil.FormatTime(m.Time), m.Kind.String(), m.Text} },
	})
}

// writeHistoryJSON writes one line of JSON per event.
func writeHistoryJSON(env *cmdutil.Env, events iter.Seq2[client.Moment, error]) error {
	for m, err := range events {
		if err == nil {
			err = env.WriteLine(jsonview.OfMoment(m))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// writeMarkdown writes the events as a Markdown section for a post-mortem.
func writeMarkdown(env *cmdutil.Env, events iter.Seq2[client.Moment, error], q client.HistoryQuery) error {
	head := fmt.Sprintf("## What happened from %s to %s\n\n| time (UTC) | what happened |\n|---|---|\n", cmdutil.FormatTime(q.Since), cmp.Or(cmdutil.FormatTime(q.Before), "now"))
	for m, err := range events {
		if err == nil {
			err = env.Printf("%s| %s | %s |\n", head, cmdutil.FormatTime(m.Time), escapeMarkdown(m.Text))
		}
		if err != nil {
			return err
		}
		head = ""
	}
	if head == "" {
		return nil
	}
	return env.Printf("%s| | nothing |\n", head)
}

// escapeMarkdown escapes text so that Markdown renders it literally. Names and reasons are untrusted.
func escapeMarkdown(text string) string {
	var safe strings.Builder
	for _, r := range cmdutil.Escape(text) {
		if strings.ContainsRune("\\`*_[]<>|~&#", r) {
			safe.WriteByte('\\')
		}
		safe.WriteRune(r)
	}
	return safe.String()
}
