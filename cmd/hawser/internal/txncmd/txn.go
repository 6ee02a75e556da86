// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package txncmd

import (
	"context"
	"fmt"
	"iter"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/jsonview"
)

// Command returns the "hawser txn" command.
func Command(env *cmdutil.Env) *cli.Command {
	return cmdutil.Group("txn", "inspect, abort and resolve transactions",
		listCommand(env), showCommand(env), abortCommand(env), resolveCommand(env), forgetCommand(env), acknowledgeCommand(env), permitCommand(env), logCommand(env))
}

func listCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "list", Usage: "list the unfinished transactions of a namespace, or its transaction log",
		Description: `A transaction that is decided in one write is finished at once. Any other is finished when it is
decided, all participants have acknowledged the decision, and its deadline has passed. With --log, --since,
--until, --agent or --diff, the command lists the decisions in the transaction log instead, oldest first.

` + DiffHelp + `

Examples:
   hawser txn list
   hawser txn list --since 2h --agent alice --diff
   hawser txn list --undone
   hawser txn list --log --limit 0 -o json`,
		Flags: append(LogFilterFlags(), &cli.BoolFlag{Name: flagUndone, Usage: "list the commits that a rollback has undone"}, cmdutil.LimitFlag()),
		Action: func(c *cli.Context) error {
			if c.Bool(flagUndone) {
				return listUndone(env, c)
			}
			if SelectsLog(c) {
				return listLog(env, c)
			}
			return cmdutil.ListAction(env, func(ctx context.Context, _ *cli.Context, conn *client.Client, limit int) iter.Seq2[hawser.TxnInfo, error] {
				return conn.Txns(ctx, cmdutil.LimitPlusOne(limit))
			}, jsonview.OfTransaction, TxnColumns)(c)
		},
	}
}

// TxnColumns are the columns of "hawser txn list".
var TxnColumns = cmdutil.Columns[hawser.TxnInfo]{
	Header: []string{"TXN", "STATE", "BEGUN", "DEADLINE", "PARTICIPANTS", "WAITS FOR"},
	Row: func(txn hawser.TxnInfo) []string {
		return []string{txn.ID.ID, stateOf(txn), cmdutil.FormatTime(txn.BegunAt), cmdutil.FormatTime(txn.DeadlineAt), fmt.Sprint(len(txn.Participants)), waitsFor(txn)}
	},
}

// stateOf returns a short description of a transaction's state.
func stateOf(t hawser.TxnInfo) string {
	switch {
	case t.Undone:
		return t.State.String() + ", undone by a rollback"
	case t.Kept:
		return t.State.String() + ", kept"
	case t.Done:
		return t.State.String() + ", done"
	}
	return t.State.String()
}

// waitsFor lists the parties that must act next, and the transactions that block them.
func waitsFor(t hawser.TxnInfo) string {
	var who []string
	for _, participant := range t.Participants {
		switch {
		case t.State.Decided() && !participant.Acknowledged:
			who = append(who, participant.Agent.Name)
		case t.State == hawser.TxnPending && participant.Vote == hawser.VoteNone && !participant.Waiting.IsZero():
			who = append(who, participant.Agent.Name+" (behind "+participant.Waiting.ID+")")
		case t.State == hawser.TxnPending && participant.Vote == hawser.VoteNone:
			who = append(who, participant.Agent.Name)
		}
	}
	if t.State == hawser.TxnPrepared {
		return "its initiator"
	}
	return strings.Join(who, ", ")
}

func showCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "show", Usage: "show a transaction, its votes, and what it changed", ArgsUsage: "TXN",
		Description: "A transaction that is not found has never begun, or is older than the transaction log.\nIf an id was used several times, the command shows its newest transaction.\n\n" +
			DiffHelp + "\n\nExamples:\n   hawser txn show order-4711 --diff\n   hawser txn show order-4711 -o json",
		Flags: []cli.Flag{DiffFlag(), cmdutil.FullFlag()},
		Action: cmdutil.Online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			t, err := conn.Txn(ctx, c.Args().First())
			if err != nil {
				return err
			}
			return ShowTxn(env, c, t, liveStates(c, conn)) //nolint:contextcheck // each state has its own timeout
		}),
	}
}

// PrintTxn prints a transaction, as JSON or as tables.
func PrintTxn(env *cmdutil.Env, c *cli.Context, t hawser.TxnInfo) error {
	if cmdutil.WantsJSON(c) {
		return env.WriteJSON(jsonview.OfTransaction(t))
	}
	pairs := []string{"txn", t.ID.ID, "state", stateOf(t), "begun", cmdutil.FormatTime(t.BegunAt), "deadline", cmdutil.FormatTime(t.DeadlineAt)}
	if t.State.Decided() {
		pairs = append(pairs, "decided", fmt.Sprintf("%s, revision %d", cmdutil.FormatTime(t.DecidedAt), t.Revision))
	}
	if t.Once {
		pairs = append(pairs, "commits", "at most once")
	}
	if t.EarlierCommits > 0 {
		pairs = append(pairs, "earlier commits", cmdutil.FormatUint(t.EarlierCommits))
	}
	if t.Undone {
		pairs = append(pairs, "undone", undoneStatus(t))
	}
	pairs = append(pairs, "reason", t.Reason, "waits for", waitsFor(t))
	if err := cmdutil.WriteFields(env.Stdout, pairs...); err != nil {
		return err
	}
	table := cmdutil.NewTable("AGENT", "VOTE", "EPOCH", "VERSION", "ACKNOWLEDGED", "REASON")
	for _, participant := range t.Participants {
		acknowledged := "no"
		switch {
		case participant.Resolved:
			acknowledged = "resolved by hand"
		case participant.Acknowledged:
			acknowledged = "yes"
		case !t.State.Decided():
			acknowledged = ""
		}
		version := cmdutil.FormatUint(participant.Version)
		if participant.Undone {
			version += " (undone)"
		}
		table.Add(participant.Agent.Name, participant.Vote.String(), cmdutil.FormatUint(participant.Epoch), version, acknowledged, participant.Reason)
	}
	return table.Write(env.Stdout)
}

func abortCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "abort", Usage: "abort an undecided transaction", ArgsUsage: "TXN",
		Description: "All participants get the reason. A committed transaction cannot be aborted.\n\n" +
			"Examples:\n   hawser txn abort order-4711 --reason \"the shop is closed\"",
		Flags: []cli.Flag{&cli.StringFlag{Name: cmdutil.FlagReason, Usage: "`TEXT` that the participants receive as the reason; required"}},
		Action: cmdutil.Online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			if err := cmdutil.RequireReason(c); err != nil {
				return err
			}
			t, err := conn.AbortTxn(ctx, c.Args().First(), c.String(cmdutil.FlagReason))
			if err != nil {
				return err
			}
			return PrintTxn(env, c, t)
		}),
	}
}

func resolveCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "resolve", Usage: "acknowledge a decision on behalf of an agent that no longer runs", ArgsUsage: "TXN AGENT",
		Description: `The decision does not change. The command does not perform AGENT's actions in external
systems, so perform them first. The command fails while the agent has an owner. A
committed transaction stays listed until you run "hawser txn forget".

Examples:
   hawser txn resolve order-4711 warehouse \
      --reason "moved to the new warehouse manually"`,
		Flags: []cli.Flag{&cli.StringFlag{Name: cmdutil.FlagReason, Usage: "`TEXT` to record as the reason; required"}},
		Action: cmdutil.Online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			if err := cmdutil.RequireReason(c); err != nil {
				return err
			}
			t, err := conn.ResolveTxn(ctx, c.Args().First(), c.Args().Get(1), c.String(cmdutil.FlagReason))
			if err != nil {
				return err
			}
			return PrintTxn(env, c, t)
		}),
	}
}

func forgetCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "forget", Usage: "remove a transaction that was resolved manually", ArgsUsage: "TXN",
		Description: "Examples:\n   hawser txn forget order-4711",
		Action: cmdutil.Online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			if err := conn.ForgetTxn(ctx, c.Args().First()); err != nil {
				return err
			}
			return env.Result(c, struct {
				Namespace string `json:"namespace"`
				Txn       string `json:"txn"`
				Forgotten bool   `json:"forgotten"`
			}{conn.Namespace(), c.Args().First(), true}, "%s is forgotten\n", cmdutil.Escape(c.Args().First()))
		}),
	}
}
