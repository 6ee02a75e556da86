// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"iter"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/rpc/jsonview"
)

func (p *program) txn() *cli.Command {
	return group("txn", "show and end transactions", p.txnList(), p.txnShow(), p.txnAbort(), p.txnResolve(), p.txnForget())
}

func (p *program) txnList() *cli.Command {
	return &cli.Command{
		Name: "list", Usage: "list the transactions of a namespace that are not over",
		Description: "A transaction is over when it is decided, all participants have acknowledged that, and its\ndeadline has passed.\n\n" +
			"Examples:\n   hawser txn list\n   hawser txn list -o json",
		Flags: []cli.Flag{limitFlag()},
		Action: listed(p, func(ctx context.Context, _ *cli.Context, conn *client.Client, limit int) iter.Seq2[hawser.TxnInfo, error] {
			return conn.Txns(ctx, beyond(limit))
		}, jsonview.OfTransaction, txnColumns),
	}
}

var txnColumns = columns[hawser.TxnInfo]{
	[]string{"TXN", "STATE", "BEGUN", "DEADLINE", "PARTICIPANTS", "WAITS FOR"},
	func(txn hawser.TxnInfo) []string {
		return []string{txn.ID.ID, stateOf(txn), clock(txn.BegunAt), clock(txn.DeadlineAt), fmt.Sprint(len(txn.Participants)), waitsFor(txn)}
	},
}

// stateOf returns a short description of a transaction's state.
func stateOf(t hawser.TxnInfo) string {
	switch {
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

func (p *program) txnShow() *cli.Command {
	return &cli.Command{
		Name: "show", Usage: "show a transaction, and who waits for whom", ArgsUsage: "TXN",
		Description: "A transaction that is not found was never begun, or is over.\n\nExamples:\n   hawser txn show order-4711\n   hawser txn show order-4711 -o json",
		Action: online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			t, err := conn.Txn(ctx, c.Args().First())
			if err != nil {
				return err
			}
			return p.printTxn(c, t)
		}),
	}
}

func (p *program) printTxn(c *cli.Context, t hawser.TxnInfo) error {
	if wantsJSON(c) {
		return p.writeJSON(jsonview.OfTransaction(t))
	}
	pairs := []string{"txn", t.ID.ID, "state", stateOf(t), "begun", clock(t.BegunAt), "deadline", clock(t.DeadlineAt)}
	if t.State.Decided() {
		pairs = append(pairs, "decided", fmt.Sprintf("%s, revision %d", clock(t.DecidedAt), t.Revision))
	}
	pairs = append(pairs, "reason", t.Reason, "waits for", waitsFor(t))
	if err := fields(p.stdout, pairs...); err != nil {
		return err
	}
	table := newTable("AGENT", "VOTE", "EPOCH", "VERSION", "ACKNOWLEDGED", "REASON")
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
		table.add(participant.Agent.Name, participant.Vote.String(), number(participant.Epoch), number(participant.Version), acknowledged, participant.Reason)
	}
	return table.write(p.stdout)
}

func (p *program) txnAbort() *cli.Command {
	return &cli.Command{
		Name: "abort", Usage: "abort a transaction that is not decided", ArgsUsage: "TXN",
		Description: "All participants get the reason. A committed transaction cannot be aborted.\n\n" +
			"Examples:\n   hawser txn abort order-4711 --reason \"the shop is closed\"",
		Flags: []cli.Flag{&cli.StringFlag{Name: flagReason, Usage: "tell the participants why: `TEXT`; required"}},
		Action: online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			if err := needReason(c); err != nil {
				return err
			}
			t, err := conn.AbortTxn(ctx, c.Args().First(), c.String(flagReason))
			if err != nil {
				return err
			}
			return p.printTxn(c, t)
		}),
	}
}

func needReason(c *cli.Context) error {
	if strings.TrimSpace(c.String(flagReason)) == "" {
		return usageErrorf("--reason is missing: it is kept for whoever asks why")
	}
	return nil
}

func (p *program) txnResolve() *cli.Command {
	return &cli.Command{
		Name: "resolve", Usage: "acknowledge a decision on behalf of an agent that is gone", ArgsUsage: "TXN AGENT",
		Description: `The decision does not change. The command does not do AGENT's part in other
systems, so do that first. The command is refused while the agent has an owner. A
committed transaction stays listed until it is forgotten (hawser txn forget).

Examples:
   hawser txn resolve order-4711 warehouse \
      --reason "moved to the new one by hand"`,
		Flags: []cli.Flag{&cli.StringFlag{Name: flagReason, Usage: "say why: `TEXT`; required"}},
		Action: online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			if err := needReason(c); err != nil {
				return err
			}
			t, err := conn.ResolveTxn(ctx, c.Args().First(), c.Args().Get(1), c.String(flagReason))
			if err != nil {
				return err
			}
			return p.printTxn(c, t)
		}),
	}
}

func (p *program) txnForget() *cli.Command {
	return &cli.Command{
		Name: "forget", Usage: "remove a transaction that was resolved by hand", ArgsUsage: "TXN",
		Description: "Examples:\n   hawser txn forget order-4711",
		Action: online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			if err := conn.ForgetTxn(ctx, c.Args().First()); err != nil {
				return err
			}
			return p.printf("%s is forgotten\n", escape(c.Args().First()))
		}),
	}
}
