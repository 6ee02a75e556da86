// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
)

func (p *program) agentEvents() *cli.Command {
	return &cli.Command{
		Name: "events", Aliases: []string{"decisions"}, Usage: "list the recovery decisions about a failed agent", ArgsUsage: "AGENT",
		Description: `Lists the decisions, newest first. Each shows the kind of failure, the evidence,
the action and its result. The decisions are stored as versions of the agent
recovery/AGENT.

Examples:
   hawser agent events researcher-7
   hawser agent events researcher-7 --limit 3 -o json`,
		Flags: []cli.Flag{&cli.IntFlag{Name: flagLimit, Value: 20, Usage: "list the newest `N`"}},
		Action: online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			if c.Int(flagLimit) < 1 {
				return usageErrorf("--%s %d: must be 1 or more", flagLimit, c.Int(flagLimit))
			}
			records, err := agent.Records(ctx, conn, c.Args().First(), c.Int(flagLimit))
			if err != nil {
				return err
			}
			if wantsJSON(c) {
				return p.writeJSON(append([]agent.Record{}, records...))
			}
			if len(records) == 0 {
				say(p.stderr, "hawser: nothing was ever decided about agent %q\n", c.Args().First())
				return nil
			}
			return p.printRecords(records)
		}),
	}
}

// printRecords prints one row per decision. A decision is recorded twice: when it is made, and
// again when its outcome is known.
func (p *program) printRecords(records []agent.Record) error {
	t := newTable("AT", "FAILURE", "ACTION", "ATTEMPT", "OUTCOME", "BY", "EVIDENCE")
	for i, r := range records {
		d := r.Last
		if i > 0 && d.Outcome == "" && d.At.Equal(records[i-1].Last.At) {
			continue
		}
		outcome := d.Outcome
		if d.Took > 0 {
			outcome += " in " + d.Took.Round(time.Millisecond).String()
		}
		evidence := strings.Join(d.Evidence, "; ")
		if r.Reason != "" && evidence == "" {
			evidence = r.Reason
		}
		t.add(clock(d.At), d.Failure, d.Action, optional(uint64(d.Attempt)), outcome, d.By, evidence)
	}
	return t.write(p.stdout)
}

func (p *program) agentQuarantine() *cli.Command {
	return &cli.Command{
		Name: "quarantine", Usage: "keep an agent from being run", ArgsUsage: "AGENT",
		Description: `Supervisors and the client's runtime do not start the agent until "hawser agent
unquarantine". A process that already runs the agent continues, but is not restarted. To
stop the agent now, end that process.

Example:
   hawser agent quarantine researcher-7 --reason "spends too much"`,
		Flags:  []cli.Flag{&cli.StringFlag{Name: flagReason, Usage: "tell others why: `TEXT`; required"}},
		Action: p.decideByHand(agent.Quarantine, "is in quarantine"),
	}
}

func (p *program) agentRelease() *cli.Command {
	return &cli.Command{
		Name: "release", Aliases: []string{"unquarantine"}, Usage: "end the quarantine of an agent", ArgsUsage: "AGENT",
		Description: "The agent runs again as soon as a program starts it.\n\nExample:\n   hawser agent unquarantine researcher-7 --reason \"build 43 is fixed\"",
		Flags:       []cli.Flag{&cli.StringFlag{Name: flagReason, Usage: "tell others why: `TEXT`; required"}},
		Action:      p.decideByHand(agent.Unquarantine, "may be run again"),
	}
}

// decideByHand returns an action that applies do to an agent, with --reason, and then prints done.
func (p *program) decideByHand(do func(ctx context.Context, c *client.Client, name, by, reason string) error, done string) cli.ActionFunc {
	return func(c *cli.Context) error {
		if c.String(flagReason) == "" {
			return usageErrorf("--%s: say why, for those who look at it later", flagReason)
		}
		if !utf8.ValidString(c.String(flagReason)) { // the record is JSON, which would corrupt invalid UTF-8
			return usageErrorf("--%s: the text is not UTF-8; write it as UTF-8", flagReason)
		}
		return withClient(c, func(ctx context.Context, conn *client.Client) error {
			name := c.Args().First()
			if err := do(ctx, conn, name, conn.Instance(), c.String(flagReason)); err != nil {
				return err
			}
			say(p.stderr, "hawser: agent %q %s\n", name, done)
			if _, err := conn.Agent(name).Show(ctx); errors.Is(err, hawser.ErrNotFound) {
				say(p.stderr, "hawser: nobody has saved or claimed an agent of that name yet\n")
			}
			return nil
		})
	}
}
