// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package txncmd

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/jsonview"
)

const (
	flagUndone   = "undone"
	flagAll      = "all"
	flagRollback = "rollback"
)

func listUndone(env *cmdutil.Env, c *cli.Context) error {
	if SelectsLog(c) {
		return cmdutil.UsageErrorf("--%s cannot be combined with --%s, --%s, --%s, --%s or --%s", flagUndone, flagLog, flagDiff, flagSince, flagUntil, flagAgent)
	}
	return cmdutil.ListAction(env, func(ctx context.Context, _ *cli.Context, conn *client.Client, limit int) iter.Seq2[hawser.TxnInfo, error] {
		return conn.UndoneTxns(ctx, client.UndoneFilter{}, cmdutil.LimitPlusOne(limit))
	}, jsonview.OfTransaction, undoneColumns)(c)
}

var undoneColumns = cmdutil.Columns[hawser.TxnInfo]{
	Header: []string{"TXN", "DECIDED", "UNDONE", "FOR", "KEPT BY", "ROLLBACK"},
	Row: func(t hawser.TxnInfo) []string {
		undone, kept := cmdutil.SidesOf(t)
		rollbacks := jsonview.All(rollbacksOf(t), func(revision uint64) string { return fmt.Sprint(revision) })
		return []string{t.ID.ID, cmdutil.FormatTime(t.DecidedAt), undoneStatus(t), strings.Join(undone, ", "), strings.Join(kept, ", "), strings.Join(rollbacks, ", ")}
	},
}

// rollbacksOf returns the revisions of the rollbacks that have undone a commit.
func rollbacksOf(t hawser.TxnInfo) (revisions []uint64) {
	for _, p := range t.Participants {
		if p.Undone {
			revisions = append(revisions, uint64(p.UndoneBy))
		}
	}
	slices.Sort(revisions)
	return slices.Compact(revisions)
}

func undoneStatus(t hawser.TxnInfo) string {
	switch {
	case t.UndoAcknowledged:
		return "partly, acknowledged"
	case t.PartlyUndone:
		return "partly"
	case t.Permitted:
		return "wholly, permitted"
	case t.Once:
		return "wholly, id blocked"
	}
	return "wholly"
}

func acknowledgeCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "acknowledge", Usage: "end the alert for a commit that is undone for only some participants", ArgsUsage: "[TXN]",
		Description: `The command changes no agent, so correct the participants' states first. The alert returns
if another rollback affects the commit. "hawser txn list --undone" lists such commits.

Examples:
   hawser txn acknowledge --all --reason "refunded manually"`,
		Flags: selectionFlags(),
		Action: undoneAction{
			env: env, done: "acknowledged", apply: (*client.Client).AcknowledgeUndo,
			needs: func(t hawser.TxnInfo) bool { return t.PartlyUndone && !t.UndoAcknowledged },
		}.run,
	}
}

func permitCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "permit", Usage: "permit one more commit of an id that a rollback has undone", ArgsUsage: "[TXN]",
		Description: `Every commit of the id must be undone for all participants that got a version. The next
request with the id then runs again, even if it is only an order that is delivered twice.
Work outside Hawser, such as in a database, is not undone, and is done again. The command
fails if it refuses an id, but still permits the other ids.

Examples:
   hawser txn permit --all --reason "rolled back to Friday"`,
		Flags: selectionFlags(),
		Action: undoneAction{
			env: env, done: "permitted", apply: (*client.Client).PermitTxn, warn: warnOfExternalWork,
			needs: func(t hawser.TxnInfo) bool { return t.Once && !t.Permitted },
		}.run,
	}
}

func selectionFlags() []cli.Flag {
	return []cli.Flag{
		&cli.Uint64Flag{Name: flagRollback, Usage: "instead of TXN, select the commits that the rollback at `REVISION` has undone", DefaultText: "none"},
		&cli.BoolFlag{Name: flagAll, Usage: "instead of TXN, select the namespace's undone commits"},
		&cli.StringFlag{Name: cmdutil.FlagReason, Usage: "`TEXT` for the audit log"},
	}
}

func warnOfExternalWork(env *cmdutil.Env, permitted []hawser.TxnInfo) {
	cmdutil.Notef(env.Stderr, "hawser: warning: a rollback does not undo work outside Hawser, so another commit may repeat it\n")
	for _, t := range permitted {
		var who []string
		for _, p := range t.Participants {
			if p.ExternalWork {
				who = append(who, p.Agent.Name)
			}
		}
		if t.Manual {
			who = append(who, "its initiator")
		}
		if len(who) > 0 {
			cmdutil.Notef(env.Stderr, "hawser: warning: %s: check for such work of %s\n", cmdutil.Escape(t.ID.ID), cmdutil.Escape(strings.Join(who, ", ")))
		}
	}
}

// undoneAction is a command that changes the selected undone commits, one by one.
type undoneAction struct {
	env *cmdutil.Env
	// done is the past participle for the report.
	done string
	// needs reports whether a commit still needs the change.
	needs func(hawser.TxnInfo) bool
	apply func(*client.Client, context.Context, hawser.TxnInfo, string) (hawser.TxnInfo, error)
	// warn, if set, is called if any commit was changed.
	warn func(*cmdutil.Env, []hawser.TxnInfo)
}

func (a undoneAction) run(c *cli.Context) error {
	given := slices.DeleteFunc([]bool{c.NArg() > 0, c.Bool(flagAll), c.IsSet(flagRollback)}, func(isGiven bool) bool { return !isGiven })
	if len(given) != 1 {
		return cmdutil.UsageErrorf("specify exactly one of TXN, --%s and --%s", flagRollback, flagAll)
	}
	return cmdutil.WithStreamingClient(c, func(ctx context.Context, conn *client.Client) error {
		selected, err := a.selectCommits(ctx, c, conn)
		if err != nil {
			return err
		}
		changed, err := a.applyAll(ctx, c, conn, selected)
		if err != nil && len(changed) == 0 {
			return err
		}
		return errors.Join(err, a.print(c, changed))
	})
}

func (a undoneAction) selectCommits(ctx context.Context, c *cli.Context, conn *client.Client) (selected []hawser.TxnInfo, _ error) {
	var newest hawser.TxnInfo // of the commits that the arguments match
	for t, err := range conn.UndoneTxns(ctx, client.UndoneFilter{}, client.Limit(0)) {
		if errors.Is(err, hawser.ErrPermissionDenied) { // the node's advice names the role read, which is not enough
			return nil, hawser.Errorf(hawser.CodePermissionDenied, c.Command.Name, conn.Namespace(),
				"this needs the role operate for the whole namespace, because a transaction can include any of its agents; ask an operator of the namespace")
		}
		if err != nil {
			return nil, err
		}
		matches := c.Bool(flagAll) || t.ID.ID == c.Args().First() || slices.Contains(rollbacksOf(t), c.Uint64(flagRollback))
		if matches && a.needs(t) {
			selected = append(selected, t)
		}
		if matches && t.Revision > newest.Revision {
			newest = t
		}
	}
	switch {
	case c.IsSet(flagRollback) && newest.ID.IsZero():
		return nil, hawser.Errorf(hawser.CodeNotFound, "rollback", fmt.Sprint(c.Uint64(flagRollback)),
			`no commit is undone by a rollback at this revision; see "hawser txn list --undone"`)
	case len(selected) > 0 || c.NArg() == 0:
		return selected, nil
	}
	// The cluster repeats its answer for the id's newest commit, or explains its refusal.
	t, err := conn.Txn(ctx, c.Args().First())
	switch {
	case err != nil:
		return nil, err
	case t.State == hawser.TxnCommitted:
		newest = t
	case newest.ID.IsZero():
		return nil, hawser.Errorf(hawser.CodeRefused, "transaction", t.ID.String(), "it is %s, and no rollback has undone a commit with this id", t.State)
	}
	return []hawser.TxnInfo{newest}, nil
}

// applyAll changes the commits. It continues after a refusal, and stops at any other error.
func (a undoneAction) applyAll(ctx context.Context, c *cli.Context, conn *client.Client, commits []hawser.TxnInfo) (changed []hawser.TxnInfo, _ error) {
	for _, t := range commits {
		t, err := a.apply(conn, ctx, t, c.String(cmdutil.FlagReason))
		isRefused := errors.Is(err, hawser.ErrRefused) || errors.Is(err, hawser.ErrNotFound)
		switch {
		case err == nil:
			changed = append(changed, t)
		case isRefused && len(commits) > 1:
			cmdutil.Notef(a.env.Stderr, "hawser: %s\n", cmdutil.Escape(err.Error()))
		default:
			return changed, err
		}
	}
	if refused := len(commits) - len(changed); refused > 0 {
		return changed, hawser.Errorf(hawser.CodeRefused, "", "", "%d of %d transactions could not be %s", refused, len(commits), a.done)
	}
	return changed, nil
}

func (a undoneAction) print(c *cli.Context, changed []hawser.TxnInfo) error {
	if a.warn != nil && len(changed) > 0 {
		a.warn(a.env, changed)
	}
	if cmdutil.WantsJSON(c) {
		return a.env.WriteJSON(jsonview.All(changed, jsonview.OfTransaction))
	}
	if len(changed) == 0 {
		return a.env.Printf("no transaction needs to be %s\n", a.done)
	}
	for _, t := range changed {
		if err := a.env.Printf("%s is %s\n", cmdutil.Escape(t.ID.ID), a.done); err != nil {
			return err
		}
	}
	return nil
}
