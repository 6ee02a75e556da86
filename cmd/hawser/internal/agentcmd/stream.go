// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agentcmd

import (
	"bytes"
	"context"
	"encoding/json"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/jsonview"
)

// StreamFollowCommand returns the "hawser stream follow" command.
func StreamFollowCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "follow", Usage: "print an agent's output stream until it ends", ArgsUsage: "AGENT",
		Description: `Prints streamed strings as text, and each other value as a line of JSON. The command waits
if the agent does not exist yet. If a step is retried, a note on stderr withdraws the step's
earlier text. With --output json every line is an event with an id. Pass an id to --after
to resume from there.

Examples:
   hawser stream follow runs/order-17
   hawser stream follow chat/42 --after now -o json`,
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "after", Usage: "start after the event `ID`, or now", DefaultText: "the oldest event"},
			&cli.IntFlag{Name: "count", Usage: "exit after `N` events", DefaultText: "at the end of the stream"},
		},
		Action: func(c *cli.Context) error {
			if c.Int("count") < 0 {
				return cmdutil.UsageErrorf("--count %d: must not be negative", c.Int("count"))
			}
			start := client.StreamFromNow()
			if after := c.String("after"); after != "now" {
				position, err := hawser.ParseStreamPosition(after)
				if err != nil && after != "" {
					return cmdutil.UsageErrorf("--after %q: expected the id of an event, or now", after)
				}
				start = client.StreamAfter(position)
			}
			return cmdutil.WithoutTimeout(c, func(conn *client.Client) error { return printStream(c.Context, env, c, conn, start) })
		},
	}
}

func printStream(ctx context.Context, env *cmdutil.Env, c *cli.Context, conn *client.Client, start client.FollowOption) error {
	p, left := &streamPrinter{env: env}, c.Int("count")
	for e, err := range conn.Agent(c.Args().First()).FollowStream(ctx, start) {
		switch {
		case ctx.Err() != nil: // an interrupt is the normal way to stop following
			return p.endLine()
		case err != nil:
			_ = p.endLine() // ignore this error, and report err instead
		case cmdutil.WantsJSON(c):
			err = env.WriteLine(json.RawMessage(jsonview.AppendStreamEvent(nil, &e, true)))
		default:
			err = p.print(e)
		}
		if err != nil {
			return err
		}
		if left--; left == 0 {
			break
		}
	}
	return p.endLine()
}

// streamPrinter prints the events of a stream for a person.
type streamPrinter struct {
	env *cmdutil.Env
	// isInLine is true if the text printed so far does not end with a line break. step identifies
	// the agent's step that streamed that text.
	isInLine bool
	step     string
}

func (p *streamPrinter) print(e hawser.StreamEvent) error {
	var text string
	isText := e.Type == hawser.StreamChunk && bytes.HasPrefix(bytes.TrimSpace(e.Value), []byte(`"`)) && json.Unmarshal(e.Value, &text) == nil
	if !isText || e.Step != p.step {
		if err := p.endLine(); err != nil {
			return err
		}
	}
	switch p.step = e.Step; {
	case isText && text != "":
		p.isInLine = !strings.HasSuffix(text, "\n")
		return p.env.Printf("%s", cmdutil.EscapeText(text))
	case e.Type == hawser.StreamChunk && !isText:
		return p.env.WriteLine(e.Value)
	case e.Type == hawser.StreamReset:
		cmdutil.Notef(p.env.Stderr, "[the text of %s is withdrawn]\n", cmdutil.Escape(e.Step))
	case e.Type == hawser.StreamExpired:
		cmdutil.Notef(p.env.Stderr, "[older events have expired, or were not restored]\n")
	case e.Type == hawser.StreamEnd:
		cmdutil.Notef(p.env.Stderr, "[%s]\n", cmdutil.Escape(e.Reason))
	}
	return nil
}

func (p *streamPrinter) endLine() error {
	if !p.isInLine {
		return nil
	}
	p.isInLine = false
	return p.env.Printf("\n")
}
