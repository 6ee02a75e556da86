// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agentcmd

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/fsm/alert"
	"github.com/hawserdb/hawser/internal/layout"
)

// EventsCommand returns the "hawser agent events" command.
func EventsCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "events", Aliases: []string{"decisions"}, Usage: "list the recovery decisions about a failed agent", ArgsUsage: "AGENT",
		Description: `Lists the decisions, newest first. Each shows the kind of failure, the evidence,
the action and its result. The decisions are stored as versions of the agent
recovery/AGENT.

Examples:
   hawser agent events researcher-7
   hawser agent events researcher-7 --limit 3 -o json`,
		Flags: []cli.Flag{&cli.IntFlag{Name: cmdutil.FlagLimit, Value: 20, Usage: "list the newest `N` decisions"}},
		Action: cmdutil.Online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			if c.Int(cmdutil.FlagLimit) < 1 {
				return cmdutil.UsageErrorf("--%s %d: must be at least 1", cmdutil.FlagLimit, c.Int(cmdutil.FlagLimit))
			}
			records, err := agent.Records(ctx, conn, c.Args().First(), c.Int(cmdutil.FlagLimit))
			if err != nil {
				return err
			}
			if cmdutil.WantsJSON(c) {
				return env.WriteJSON(append([]agent.Record{}, records...))
			}
			if len(records) == 0 {
				cmdutil.Notef(env.Stderr, "hawser: no recovery decisions found for agent %q\n", c.Args().First())
				return nil
			}
			return printRecords(env, records)
		}),
	}
}

// printRecords prints one row per decision. A decision is recorded twice: when it is made, and
// again when its outcome is known.
func printRecords(env *cmdutil.Env, records []agent.Record) error {
	t := cmdutil.NewTable("AT", "FAILURE", "ACTION", "ATTEMPT", "OUTCOME", "BY", "EVIDENCE")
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
		t.Add(cmdutil.FormatTime(d.At), d.Failure, d.Action, cmdutil.FormatNonZero(uint64(d.Attempt)), outcome, d.By, evidence)
	}
	return t.Write(env.Stdout)
}

// QuarantineCommand returns the "hawser agent quarantine" command.
func QuarantineCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "quarantine", Usage: "prevent an agent from being started", ArgsUsage: "AGENT",
		Description: `No supervisor, runner or worker starts the agent until you run "hawser agent unquarantine".
Its messages wait, and you can still claim the agent to repair it.

The quarantine does not stop these programs:
   the current owner   It continues until its claim ends. Stop its process,
                       or end the claim with "hawser agent unclaim".
   a direct call       A program that calls a durable workflow or a graph
                       without a worker executes it. Stop that program.

To stop a thread of the LangGraph server, cancel its run, and quarantine server/work/ID.

Example:
   hawser agent quarantine researcher-7 --reason "spends too much"`,
		Flags:  []cli.Flag{&cli.StringFlag{Name: cmdutil.FlagReason, Usage: "`TEXT` to record as the reason; required"}},
		Action: manualDecision(env, agent.Quarantine, "is in quarantine", quarantineGaps),
	}
}

// UnquarantineCommand returns the "hawser agent unquarantine" command.
func UnquarantineCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "unquarantine", Usage: "end the quarantine of an agent", ArgsUsage: "AGENT",
		Description: "The agent runs again as soon as a program starts it. Workers notice within a minute.\n\nExample:\n   hawser agent unquarantine researcher-7 --reason \"build 43 is fixed\"",
		Flags:       []cli.Flag{&cli.StringFlag{Name: cmdutil.FlagReason, Usage: "`TEXT` to record as the reason; required"}},
		Action:      manualDecision(env, agent.Unquarantine, "may be run again", nil),
	}
}

// manualDecision returns the action of the quarantine and unquarantine commands. The action calls the
// function do with the agent's name and --reason, and then prints the confirmation in done, and the
// result of notes unless that function is nil.
func manualDecision(
	env *cmdutil.Env, do func(ctx context.Context, c *client.Client, name, by, reason string) error, done string,
	notes func(c *cli.Context, name, owner string) []string,
) cli.ActionFunc {
	return func(c *cli.Context) error {
		if c.String(cmdutil.FlagReason) == "" {
			return cmdutil.UsageErrorf("--%s is required: it is recorded with the decision", cmdutil.FlagReason)
		}
		if !utf8.ValidString(c.String(cmdutil.FlagReason)) { // the record is JSON, which would corrupt invalid UTF-8
			return cmdutil.UsageErrorf("--%s: the text is not valid UTF-8", cmdutil.FlagReason)
		}
		return cmdutil.WithClient(c, func(ctx context.Context, conn *client.Client) error {
			name := c.Args().First()
			if _, err := hawser.NewAgentID(conn.Namespace(), name); err != nil { // otherwise the error would name the record
				return err
			}
			if err := do(ctx, conn, name, conn.Instance(), c.String(cmdutil.FlagReason)); err != nil {
				return err
			}
			cmdutil.Notef(env.Stderr, "hawser: agent %q %s\n", name, done)
			info, err := conn.Agent(name).Show(ctx)
			if errors.Is(err, hawser.ErrNotFound) {
				cmdutil.Notef(env.Stderr, "hawser: no agent with that name has been saved or claimed yet\n")
			}
			if notes == nil {
				return nil
			}
			for _, note := range notes(c, name, info.Owner) {
				cmdutil.Notef(env.Stderr, "hawser: %s\n", cmdutil.Escape(note))
			}
			return nil
		})
	}
}

// quarantineGaps describes the programs that run an agent despite its quarantine, and how to stop them.
func quarantineGaps(c *cli.Context, name, owner string) (notes []string) {
	if owner != "" {
		unclaim := cmdutil.Suggest(c, "hawser agent unclaim", name, "--"+cmdutil.FlagReason, "quarantine")
		notes = append(notes, fmt.Sprintf("the current owner %s continues; stop its process, or end its claim with %s", owner, unclaim.InText()))
	}
	if strings.HasPrefix(name, alert.Runs) {
		notes = append(notes, "workers do not continue this durable run, but a program that calls its workflow directly does; stop that program, or cancel the run")
	}
	t, isThread := layout.Of(name)
	work := layout.Work + "/" + t.ID
	switch {
	case isThread && t.Kind == layout.Server && name != work:
		quarantine := cmdutil.Suggest(c, "hawser agent quarantine", work, "--"+cmdutil.FlagReason, c.String(cmdutil.FlagReason))
		notes = append(notes, "the LangGraph server still executes this thread; cancel its run, and prevent further runs with "+quarantine.InText())
	case strings.HasPrefix(name, layout.Checkpoints+"/"):
		notes = append(notes, "a program that calls the graph directly still executes this thread; stop that program")
	}
	return notes
}
