// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agentcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/rewind"
	"github.com/hawserdb/hawser/internal/app/thread"
	"github.com/hawserdb/hawser/internal/layout"
	"github.com/hawserdb/hawser/internal/warning"
)

const flagAs = "as"

// UndeleteCommand returns the "hawser agent undelete" command.
func UndeleteCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "undelete", Usage: "restore a deleted agent", ArgsUsage: "[AGENT]",
		Description: `Restores an agent that was deleted in the last 7 days, with all its versions,
pins and effects. Its pending messages and its owner's claim are not restored. A thread is
restored with all agents that were deleted with it, such as its subgraphs and runs. The
command names the work that starts, and the agents of the thread or below the name that
stay deleted. It exits with code 4 if the thread needs an agent that is permanently gone.
--prefix includes the children of a durable run. Retention spares the restored versions
for 7 days.

If a program has created a new agent with that name, the deleted versions are inserted before
the new versions, and the head does not change. The command prints how to continue from
the last version before the delete, under this name or another.

If a new thread of the LangGraph server has the id of the deleted thread, the command fails,
because the new thread's user would see the old conversation. --force accepts that.
--as langgraph/NEW_ID instead copies the last state of the conversation into an empty thread.

With --prefix, the command lists the agents to restore with their deletion times, and asks
for confirmation. Unless you add --force, it skips names that a new agent uses. It reports
the skipped agents and exits with code 4, or with 1 if you lack the role for any of them.
To resume after an interruption, repeat the command.

Examples:
   hawser agent undelete researcher-7
   hawser agent undelete --prefix crew --dry-run`,
		Flags: append(prefixFlags("", "also undelete threads whose ids are in use, and with --prefix all agents whose names are in use"),
			&cli.StringFlag{Name: flagAs, Usage: "copy a deleted thread of the LangGraph server to the checkpoints `NAME`, and leave the thread deleted"}),
		Action: func(c *cli.Context) error {
			if err := checkPrefixFlags(c, nil, flagAs); err != nil {
				return err
			}
			if c.IsSet(cmdutil.FlagPrefix) {
				return cmdutil.WithCalls(c, "", func(conn *client.Client, call cmdutil.Caller) error { return undeleteBatch(env, c, conn, call) })
			}
			return cmdutil.WithCalls(c, "", func(conn *client.Client, call cmdutil.Caller) error { return undeleteAgent(env, c, conn, call) })
		},
	}
}

// undeletedView is the JSON result of the undelete of one name.
type undeletedView struct {
	cmdutil.VersionView
	BeforeDeletes []uint64      `json:"before_deletes"`
	Missing       []string      `json:"missing,omitempty"`
	DryRun        bool          `json:"dry_run"`
	Report        rewind.Report `json:"report"`
}

// undeleteOrCopy plans the command, and executes it unless --dry-run is set. It asks no question, because an
// undeleted agent continues where it has stopped, and no worker starts a copy.
func undeleteOrCopy(c *cli.Context, conn *client.Client, call cmdutil.Caller) (u thread.Undeletion, report rewind.Report, err error) {
	name, isDryRun, force := c.Args().First(), c.Bool(cmdutil.FlagDryRun), c.Bool(cmdutil.FlagForce)
	if c.IsSet(flagAs) {
		err = call(func(ctx context.Context) (err error) {
			u.Head, err = thread.CopyDeleted(ctx, conn, name, c.String(flagAs), isDryRun)
			return err
		})
		const text = "the copy has no journal, so the deleted thread's effects may happen again if a run repeats their steps"
		return u, rewind.Report{{Agent: c.String(flagAs), Kind: warning.Unknown, Text: text}}, err
	}
	u, report, err = cmdutil.Checker(c, conn).Undelete(c.Context, conn.Agent(name), force)
	if isDryRun || errors.Is(err, hawser.ErrUnavailable) {
		return u, report, cmdutil.Explain(err, cmdutil.Endpoints(c))
	}
	err = call(func(ctx context.Context) (err error) {
		u, err = thread.Undelete(ctx, conn, conn.Agent(name), force)
		return err
	})
	return u, report, err
}

// undeleteAgent undeletes AGENT with its conversation, and names the agents that are still missing.
func undeleteAgent(env *cmdutil.Env, c *cli.Context, conn *client.Client, call cmdutil.Caller) error {
	u, report, err := undeleteOrCopy(c, conn, call)
	if err != nil {
		return err
	}
	env.PrintReport(report)
	warnAbout(env, u.Deleted, "these agents of the conversation are still deleted: %s; if you need them, undelete them by name")
	var incomplete error
	if len(u.Lost) > 0 {
		incomplete = hawser.Errorf(hawser.CodeConflict, "undelete", u.Head.Agent.String(),
			"the conversation is incomplete, because these agents are no longer in the trash: %s; restore the thread from an archive", thread.List(u.Lost))
	}
	view := undeletedView{cmdutil.NewVersionView(u.Head), []uint64{}, u.Missing(), c.Bool(cmdutil.FlagDryRun), report}
	if view.DryRun {
		target := cmdutil.Escape(cmp.Or(c.String(flagAs), u.Head.Agent.String()))
		return errors.Join(env.Result(c, view, "dry run: %s would exist with the state of version %d\n", target, u.Head.Number), incomplete)
	}
	ctx, cancel := context.WithTimeout(c.Context, c.Duration(cmdutil.FlagTimeout))
	defer cancel()
	search := func(name string) []uint64 {
		before, err := lastBeforeDeletes(ctx, conn.Agent(name))
		if err != nil && !errors.Is(err, hawser.ErrNotFound) { // only warn: the undelete has succeeded, and listing a long history can time out
			cmdutil.Notef(env.Stderr, "hawser: not all versions were searched for earlier deletes: %s\n", cmdutil.Escape(err.Error()))
		}
		return before
	}
	name := u.Head.Agent.Name
	view.BeforeDeletes = search(name)
	lines := []string{fmt.Sprintf("%s exists; its newest version is %d\n", cmdutil.Escape(u.Head.Agent.String()), u.Head.Number)}
	if t, _ := layout.Of(name); u.IsServed {
		for _, number := range search(t.Checkpoints()) {
			lines = append(lines, copyAdvice(c, t, number))
		}
	} else {
		for _, number := range view.BeforeDeletes {
			lines = append(lines, continueAdvice(c, name, number))
		}
	}
	return errors.Join(env.Result(c, view, "%s", strings.Join(lines, "")), incomplete)
}

// undeleteBatch undeletes the deleted agents below --prefix.
func undeleteBatch(env *cmdutil.Env, c *cli.Context, conn *client.Client, call cmdutil.Caller) error {
	b := batch{verb: "undelete", done: "undeleted", warning: "Their pending messages are not restored."}
	check := func(ctx context.Context, name string) error {
		if c.Bool(cmdutil.FlagForce) {
			return nil
		}
		if err := thread.CheckNotReused(ctx, conn, name); err != nil {
			return err
		}
		return thread.CheckPart(ctx, conn, name)
	}
	for d, err := range conn.DeletedAgents(c.Context, c.String(cmdutil.FlagPrefix)) {
		if err != nil {
			return cmdutil.Explain(err, cmdutil.Endpoints(c))
		}
		item := deletedItem(d)
		if d.Recreated && !c.Bool(cmdutil.FlagForce) {
			item.LeftOut = "the name is in use by a new agent; --" + cmdutil.FlagForce + " inserts the deleted versions before the new versions"
		}
		err := call(func(ctx context.Context) error { return check(ctx, d.ID.Name) })
		if errors.Is(err, hawser.ErrRefused) {
			item.LeftOut = err.Error()
		} else if err != nil && !isPerAgentError(err) { // the change reports the other errors
			return err
		}
		b.items = append(b.items, item)
	}
	rest, err := restOfPrefix(c, conn, b)
	if err != nil {
		return err
	}
	b.left.RestOfThreads = deletedNames(rest)
	b.report = cmdutil.Checker(c, conn).Undeletes(c.Context, b.names())
	b.order = b.report.Order()
	b.change = func(ctx context.Context, item batchItem) error {
		if !c.Bool(cmdutil.FlagForce) { // the thread may have changed during the confirmation
			if err := thread.CheckPart(ctx, conn, item.Agent); err != nil {
				return err
			}
		}
		_, err := conn.Agent(item.Agent).Undelete(ctx)
		return err
	}
	changed, err := executeBatch(env, c, call, b)
	if changed > 0 {
		thread.Wake(c.Context, conn, b.names()...)
	}
	return err
}

// MaxDeletesShown is the maximum number of an agent's earlier deletes that the undelete command
// reports.
const MaxDeletesShown = 8

// lastBeforeDeletes returns, for each time that the agent was deleted and recreated, the last
// version number before the delete, newest first. It recognizes a recreation by a version that has
// no parent. On error, it also returns the numbers found so far.
func lastBeforeDeletes(ctx context.Context, agent *client.Agent) ([]uint64, error) {
	numbers, wasFirst := []uint64{}, false
	for v, err := range agent.Versions(ctx, client.Limit(0)) {
		if err != nil {
			return numbers, err
		}
		if wasFirst {
			numbers = append(numbers, v.Number)
		}
		if len(numbers) == MaxDeletesShown {
			break
		}
		wasFirst = v.Parent == 0
	}
	return numbers, nil
}

// continueAdvice explains how to continue from the last version before a delete.
func continueAdvice(c *cli.Context, name string, number uint64) string {
	flags := namespaceFlags(c)
	text := strconv.FormatUint(number, 10)
	rollback := hawser.Suggest("hawser state rollback", []string{name, text}, append(flags, "--"+cmdutil.FlagForce)...)
	fork := hawser.Suggest("hawser agent fork", []string{name + "@" + text, name + "-" + text}, flags...)
	return fmt.Sprintf("the agent was deleted after version %d and then recreated; to continue from that version:\n   %s\nor under another name:\n   %s\n",
		number, rollback, fork)
}

// copyAdvice explains how to read an earlier conversation of the server's thread. number is the last
// version of that conversation's checkpoints.
func copyAdvice(c *cli.Context, t layout.Thread, number uint64) string {
	source := fmt.Sprintf("%s@%d", t.Checkpoints(), number)
	fork := hawser.Suggest("hawser agent fork", []string{source, layout.Checkpoints + "/NEW_ID"}, namespaceFlags(c)...)
	return fmt.Sprintf("the thread continues its newest conversation; to get an earlier one, create an empty thread and run:\n   %s\n", fork)
}

// namespaceFlags returns the flags that select the same namespace in a suggested command.
func namespaceFlags(c *cli.Context) []string {
	if !c.IsSet(cmdutil.FlagNamespace) {
		return nil
	}
	return []string{"--" + cmdutil.FlagNamespace, c.String(cmdutil.FlagNamespace)}
}
