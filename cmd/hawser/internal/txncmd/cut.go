// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package txncmd

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/jsonview"
	"github.com/hawserdb/hawser/internal/app/rewind"
)

// CutCommand returns the "hawser cut" command.
func CutCommand(env *cmdutil.Env) *cli.Command {
	return cmdutil.Group("cut", "record the versions of several agents, and roll them back together", cutCreateCommand(env), cutListCommand(env), cutShowCommand(env), cutRollbackCommand(env), cutDeleteCommand(env))
}

func cutCreateCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "create", Usage: "record the current versions of several agents", ArgsUsage: "NAME [AGENT...]",
		Description: `The agents can keep working, because the cut records their versions at one
revision. Each AGENT must have a version; --prefix skips agents without one. Retention
keeps these versions, and the cut keeps the pending messages, until it is deleted. If the cut
already exists with the same agents and label, the command prints it and changes nothing.

Examples:
   hawser cut create before-upgrade --prefix crew --label "before v2"
   hawser cut create before-merge planner researcher-7`,
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "prefix", Usage: "include all agents below `PREFIX` (whole name segments); empty includes the whole namespace"},
			&cli.StringFlag{Name: "label", Usage: "`TEXT` that describes the cut"},
		},
		Action: cmdutil.Online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			agents := c.Args().Tail()
			option := client.CutPrefix(c.String("prefix"))
			switch {
			case c.IsSet("prefix") == (len(agents) > 0):
				return cmdutil.UsageErrorf("specify agents or --prefix")
			case len(agents) > 0:
				option = client.CutAgents(agents...)
			}
			cut, existed, err := conn.EnsureCut(ctx, c.Args().First(), option, client.CutLabel(c.String("label")))
			if err != nil {
				return err
			}
			if existed {
				cmdutil.Notef(env.Stderr, "hawser: the cut already exists, created at %s; nothing was recorded\n", cmdutil.FormatTime(cut.CreatedAt))
			}
			return PrintCut(env, c, cut)
		}),
	}
}

func cutListCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "list", Usage: "list the cuts of a namespace",
		Description: "Examples:\n   hawser cut list\n   hawser cut list -o json",
		Flags:       []cli.Flag{cmdutil.LimitFlag()},
		Action: cmdutil.ListAction(env, func(ctx context.Context, _ *cli.Context, conn *client.Client, limit int) iter.Seq2[hawser.Cut, error] {
			return conn.Cuts(ctx, cmdutil.LimitPlusOne(limit))
		}, jsonview.OfCut, CutColumns),
	}
}

// CutColumns are the columns of "hawser cut list".
var CutColumns = cmdutil.Columns[hawser.Cut]{
	Header: []string{"CUT", "CREATED", "REVISION", "AGENTS", "OF", "ROLLED BACK", "LABEL"},
	Row: func(cut hawser.Cut) []string {
		return []string{cut.Name.Name, cmdutil.FormatTime(cut.CreatedAt), fmt.Sprint(cut.Revision), fmt.Sprint(cut.Size), cutOf(cut), cmdutil.FormatUint(cut.RolledBack), cut.Label}
	},
}

// cutOf describes how the agents of a cut were selected: by name, by prefix, or all agents.
func cutOf(cut hawser.Cut) string {
	switch {
	case !cut.ByPrefix:
		return "agents by name"
	case cut.Prefix == "":
		return "all agents"
	}
	return "prefix " + cut.Prefix
}

func cutShowCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "show", Usage: "show a cut with its agents", ArgsUsage: "NAME",
		Description: "If an agent can no longer be restored, the output includes the reason.\n\nExamples:\n   hawser cut show before-upgrade\n   hawser cut show before-upgrade -o json",
		Action: cmdutil.Online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			cut, err := conn.ShowCut(ctx, c.Args().First())
			if err != nil {
				return err
			}
			return PrintCut(env, c, cut)
		}),
	}
}

// PrintCut prints a cut, as JSON or as tables.
func PrintCut(env *cmdutil.Env, c *cli.Context, cut hawser.Cut) error {
	for _, a := range cut.Agents {
		if a.OmitsMessages {
			cmdutil.Notef(env.Stderr, "hawser: warning: the cut could not keep the pending messages of %q; delete older cuts, or create the cut when fewer messages are pending\n", a.Agent.Name)
		}
	}
	if cmdutil.WantsJSON(c) {
		return env.WriteJSON(jsonview.OfCut(cut))
	}
	pairs := []string{"cut", cut.Name.Name, "created", cmdutil.FormatTime(cut.CreatedAt), "revision", fmt.Sprint(cut.Revision), "of", cutOf(cut), "label", cut.Label}
	for _, b := range cut.Rollbacks {
		pairs = append(pairs, "rolled back", fmt.Sprintf("%s by %s, %s%s", cmdutil.FormatTime(b.Time), b.Instance, cmdutil.Plural(b.Size, "agent"), reasonSuffix(b.Reason)))
	}
	if err := cmdutil.WriteFields(env.Stdout, pairs...); err != nil {
		return err
	}
	t := cmdutil.NewTable("AGENT", "VERSION", "PROBLEM")
	for _, a := range cut.Agents {
		t.Add(a.Agent.Name, fmt.Sprint(a.Number), a.Problem)
	}
	return t.Write(env.Stdout)
}

func reasonSuffix(reason string) string {
	if reason == "" {
		return ""
	}
	return ": " + reason
}

func cutRollbackCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "rollback", Usage: "atomically roll back all agents of a cut", ArgsUsage: "NAME",
		Description: `Each agent gets a new version with the content of its version in the cut. The agent's
undecided transactions are aborted, its claim ends and its epoch increases, so that no earlier
worker can write. Messages that were pending at the cut return, and those that the agents have
sent to each other since disappear. If any agent cannot be rolled back, nothing changes.
Warnings name what happens again, and what cannot be undone. On a terminal, the command asks
before finished work reopens.

Examples:
   hawser cut rollback before-upgrade --dry-run
   hawser cut rollback before-upgrade --reason looping
   hawser cut rollback before-upgrade --leave-out`,
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: cmdutil.FlagDryRun, Usage: "show what would happen, without changing anything"},
			&cli.BoolFlag{Name: "leave-out", Usage: "skip agents that cannot be rolled back"},
			&cli.StringFlag{Name: cmdutil.FlagReason, Usage: "`TEXT` that the agents receive as the reason"},
			&cli.StringFlag{Name: cmdutil.FlagRequestID, Usage: "retry the rollback that printed this request `ID`, with the same arguments"},
			cmdutil.YesFlag(),
		},
		Action: func(c *cli.Context) error {
			return cmdutil.WithCalls(c, "", func(conn *client.Client, call cmdutil.Caller) error { return rollbackToCut(env, c, conn, call) })
		},
	}
}

func rollbackToCut(env *cmdutil.Env, c *cli.Context, conn *client.Client, call cmdutil.Caller) error {
	options := []client.RollbackOption{client.BecauseOf(c.String(cmdutil.FlagReason))}
	if c.IsSet(cmdutil.FlagRequestID) {
		id, err := cmdutil.ParseRequestID(c, hawser.RequestCutRollback)
		if err != nil {
			return err
		}
		options = append(options, client.RepeatOf(id))
	}
	if c.Bool("leave-out") {
		options = append(options, client.LeaveOut())
	}
	if c.Bool(cmdutil.FlagDryRun) {
		options = append(options, client.DryRun())
	}
	var result hawser.RollbackReport
	run := func(options ...client.RollbackOption) error {
		return call(func(ctx context.Context) (err error) {
			result, err = conn.RollbackTo(ctx, c.Args().First(), options...)
			if errors.Is(err, hawser.ErrRefused) {
				return cmdutil.WithHint(err, "%s shows the state of each agent; --leave-out rolls back only the agents that can be restored", cmdutil.Suggest(c, "hawser cut rollback", c.Args().First(), "--"+cmdutil.FlagDryRun))
			}
			return err
		})
	}
	checker := cmdutil.Checker(c, conn)
	if env.MayAsk(c) && !c.IsSet(cmdutil.FlagRequestID) {
		if err := run(append(options, client.DryRun())...); err != nil {
			return err
		}
		if report := checker.Cut(c.Context, result); report.Repeats() {
			if err := env.ConfirmReport(c, report); err != nil {
				return err
			}
		}
	}
	if err := run(options...); err != nil {
		return err
	}
	return printRollback(env, c, result, checker.Cut(c.Context, result))
}

func printRollback(env *cmdutil.Env, c *cli.Context, r hawser.RollbackReport, report rewind.Report) error {
	if cmdutil.WantsJSON(c) {
		view := cmdutil.NewRollbackView(r)
		view.Report = report
		return env.WriteJSON(view)
	}
	t := cmdutil.NewTable("AGENT", "HEAD", "CUT", "NEW VERSION", "EPOCH", "CLAIM ENDED OF", "TRANSACTIONS ABORTED", "PROBLEM")
	done := 0
	for _, a := range r.Agents {
		if a.Problem == "" {
			done++
		}
		t.Add(a.Agent.Name, cmdutil.FormatUint(a.Head), cmdutil.FormatUint(a.Number), cmdutil.FormatNonZero(a.Made), cmdutil.FormatUint(a.Epoch), a.Owner, strings.Join(a.Txns, ", "), a.Problem)
	}
	if err := t.Write(env.Stdout); err != nil {
		return err
	}
	for _, line := range rollbackNotes(r, report) {
		if err := env.Printf("%s\n", cmdutil.Escape(line)); err != nil {
			return err
		}
	}
	summary := fmt.Sprintf("%s of %d rolled back to %s at revision %d", cmdutil.Plural(done, "agent"), len(r.Agents), r.Cut.Name, r.Revision)
	switch {
	case r.DryRun && r.Problem != "":
		summary = "dry run: the rollback would fail: " + r.Problem
	case r.DryRun && done < len(r.Agents):
		summary = fmt.Sprintf("dry run: the rollback would fail: only %d of %d agents can be rolled back; --leave-out skips the others", done, len(r.Agents))
	case r.DryRun:
		summary = fmt.Sprintf("dry run: %s would be rolled back to %s", cmdutil.Plural(done, "agent"), r.Cut.Name)
	case r.Repeated:
		summary += " by an earlier attempt of this request"
	}
	return env.Printf("%s\n", cmdutil.Escape(summary))
}

// rollbackNotes describes the changes of inboxes, and then the work that the rollback cannot undo.
func rollbackNotes(r hawser.RollbackReport, report rewind.Report) (lines []string) {
	for _, a := range r.Agents {
		if a.Returned+a.Withdrawn > 0 {
			lines = append(lines, fmt.Sprintf("inbox of %s: %d returned, %d withdrawn", a.Agent.Name, a.Returned, a.Withdrawn))
		}
	}
	for _, f := range report {
		lines = append(lines, fmt.Sprintf("warning: %s: %s", f.Agent, f.Text))
	}
	for _, id := range r.Newer {
		lines = append(lines, fmt.Sprintf("warning: %s: it did not exist at the cut, and stays as it is", id.Name))
	}
	if len(r.Newer) == hawser.MaxCutAgents {
		lines = append(lines, "warning: more agents may have been created since the cut")
	}
	return lines
}

func cutDeleteCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "delete", Usage: "delete a cut", ArgsUsage: "NAME",
		Description: "The cut's versions become subject to the retention policy again.\n\nExamples:\n   hawser cut delete before-upgrade",
		Action: cmdutil.Online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			if err := conn.DeleteCut(ctx, c.Args().First()); err != nil {
				return err
			}
			return env.Result(c, struct {
				Namespace string `json:"namespace"`
				Cut       string `json:"cut"`
				Deleted   bool   `json:"deleted"`
			}{conn.Namespace(), c.Args().First(), true}, "%s is deleted\n", cmdutil.Escape(c.Args().First()))
		}),
	}
}
