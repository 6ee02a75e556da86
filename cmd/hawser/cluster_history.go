// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/rpc/jsonview"
)

const (
	flagUntil    = "until"
	flagMarkdown = "markdown"
)

func (p *program) clusterHistory() *cli.Command {
	return &cli.Command{
		Name: "history", Usage: "tell what happened: elections, lost nodes, agents that changed owners",
		Description: `Lists events that nobody requested, oldest first: elections with their reasons,
nodes that joined, fell silent or left, agents that lost their owners, writes that were
refused, quarantines, and conditions such as a slow disk. "hawser audit" lists what people
and programs asked for.

TIME is an age such as 2h or 3d, a time such as 2026-01-31T03:00:00Z, or a local time such
as 03:00, which means the most recent 03:00. With --output json every line is an object.

Examples:
   hawser cluster history --since 03:00 --until 03:30
   hawser cluster history --since 7d --agent crew/a
   hawser cluster history --since 03:00 --markdown >post-mortem.md`,
		Flags: []cli.Flag{
			&cli.StringFlag{Name: flagSince, Usage: "begin at this `TIME`", Value: "1d"},
			&cli.StringFlag{Name: flagUntil, Usage: "end before this `TIME`", DefaultText: "now"},
			&cli.StringFlag{Name: flagAgent, Usage: "only what concerns `AGENT`, or the agents below it if the name ends with a slash"},
			&cli.BoolFlag{Name: flagMarkdown, Usage: "write a table in Markdown, for a post-mortem"},
		},
		Action: p.runHistory,
	}
}

func (p *program) runHistory(c *cli.Context) error {
	if c.Bool(flagMarkdown) && wantsJSON(c) {
		return usageErrorf("--%s and --%s json exclude each other", flagMarkdown, flagOutput)
	}
	now, q := time.Now(), client.HistoryQuery{Agent: c.String(flagAgent)}
	if c.IsSet(flagNamespace) {
		q.Namespace = c.String(flagNamespace)
	}
	var err error
	if q.Since, err = parseTime(flagSince, c.String(flagSince), now); err != nil {
		return err
	}
	if q.Before, err = parseEnd(flagUntil, c.String(flagUntil), q.Since, now); err != nil {
		return err
	}
	if !q.Before.IsZero() && q.Before.Before(q.Since) {
		return usageErrorf("--%s %s is before --%s %s", flagUntil, clock(q.Before), flagSince, clock(q.Since))
	}
	return withAnswers(c, func(ctx context.Context, conn *client.Client) error {
		if err := p.printMoments(c, conn.Cluster().History(ctx, q), q); err != nil {
			return err
		}
		if lack := lacksWhole(ctx, conn); lack != "" {
			say(p.stderr, "without the conditions of nodes, and agents that you may not read: %s\n", escape(lack))
		}
		return nil
	})
}

func (p *program) printMoments(c *cli.Context, moments iter.Seq2[client.Moment, error], q client.HistoryQuery) error {
	switch {
	case wantsJSON(c):
		return p.writeMoments(moments)
	case c.Bool(flagMarkdown):
		return p.writeMarkdown(moments, q)
	}
	return streamTable(p, moments, columns[client.Moment]{
		[]string{"TIME", "KIND", "WHAT HAPPENED"},
		func(m client.Moment) []string { return []string{clock(m.Time), m.Kind.String(), m.Text} },
	})
}

// writeMoments writes one line of JSON per event.
func (p *program) writeMoments(moments iter.Seq2[client.Moment, error]) error {
	for m, err := range moments {
		if err == nil {
			err = p.writeLine(jsonview.OfMoment(m))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// writeMarkdown writes the events as a Markdown section for a post-mortem.
func (p *program) writeMarkdown(moments iter.Seq2[client.Moment, error], q client.HistoryQuery) error {
	head := fmt.Sprintf("## What happened from %s to %s\n\n| time (UTC) | what happened |\n|---|---|\n", clock(q.Since), cmp.Or(clock(q.Before), "now"))
	for m, err := range moments {
		if err == nil {
			err = p.printf("%s| %s | %s |\n", head, m.Time.UTC().Format(time.DateTime), markdown(m.Text))
		}
		if err != nil {
			return err
		}
		head = ""
	}
	if head == "" {
		return nil
	}
	return p.printf("%s| | nothing |\n", head)
}

// markdown escapes text so that Markdown renders it literally. Names and reasons are untrusted.
func markdown(text string) string {
	var safe strings.Builder
	for _, r := range escape(text) {
		if strings.ContainsRune("\\`*_[]<>|~&#", r) {
			safe.WriteByte('\\')
		}
		safe.WriteRune(r)
	}
	return safe.String()
}
