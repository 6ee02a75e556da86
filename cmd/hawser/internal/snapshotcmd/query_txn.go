// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/cmd/hawser/internal/txncmd"
	"github.com/hawserdb/hawser/internal/app/archiveview"
	"github.com/hawserdb/hawser/internal/app/jsonview"
	"github.com/hawserdb/hawser/internal/increment"
)

func txnCommands(env *cmdutil.Env) *cli.Command {
	return queryGroup("txn", "list and show the transactions in an archive", &cli.Command{
		Name: "list", Usage: "list the unfinished transactions in an archive, or its transaction log", ArgsUsage: "FILE",
		Description: queryHelp("txn list", " With --log, --since, --until or --agent, it lists the decisions, oldest first. "+
			"Here --until selects decisions; to read an earlier backup, specify its file.", " --since 2h --agent alice"),
		Flags: slices.Concat(txncmd.LogFilterFlags(), []cli.Flag{cmdutil.LimitFlag(), fromClusterFlag("in the location of FILE, use")}, cmdutil.ArchiveKeyFlags()),
		Action: func(c *cli.Context) error {
			if txncmd.SelectsLog(c) {
				return listDecisions(env, c)
			}
			return query(env, func(c *cli.Context, v archiveview.View) error {
				return cmdutil.PrintList(env, c, v.Txns(c.Context, c.String(cmdutil.FlagNamespace)), jsonview.OfTransaction, txncmd.TxnColumns)
			})(c)
		},
	}, &cli.Command{
		Name: "show", Usage: "show a transaction in an archive", ArgsUsage: "FILE TXN",
		Description: queryHelp("txn show", "", " order-4711"),
		Flags:       chainFlags("FILE"),
		Action: query(env, func(c *cli.Context, v archiveview.View) error {
			t, err := v.Txn(c.Context, hawser.TxnID{Namespace: c.String(cmdutil.FlagNamespace), ID: c.Args().Get(1)})
			if err != nil {
				return err
			}
			noteNoLog(env, v)
			return txncmd.PrintTxn(env, c, t)
		}),
	})
}

func listDecisions(env *cmdutil.Env, c *cli.Context) error {
	filter, err := decisionFilter(c)
	if err != nil {
		return err
	}
	r, err := newBackupReader(env, c, increment.Selection{})
	if err != nil {
		return err
	}
	r.query.Until = time.Time{} // the flag belongs to the filter
	return r.with(func(o opened) error {
		v := archiveview.Of(o.Archive)
		noteNoLog(env, v)
		return cmdutil.PrintList(env, c, v.TxnLog(c.Context, c.String(cmdutil.FlagNamespace), filter), jsonview.OfTransaction, txncmd.LogColumns)
	})
}

// decisionFilter returns the filter in the flags, after the checks that a client and a node would make.
func decisionFilter(c *cli.Context) (archiveview.TxnFilter, error) {
	flags, err := txncmd.LogFilter(c)
	filter := archiveview.TxnFilter(flags)
	if err == nil && !filter.Until.IsZero() && filter.Until.Before(filter.Since) {
		err = cmdutil.UsageError("the period ends before it starts")
	}
	if err != nil || filter.Agent == "" {
		return filter, err
	}
	agent, err := hawser.NewAgentID(c.String(cmdutil.FlagNamespace), filter.Agent)
	filter.Agent = agent.Name
	return filter, err
}

func noteNoLog(env *cmdutil.Env, v archiveview.View) {
	if h := v.Header(); h.Work && !h.TxnLog {
		cmdutil.Notef(env.Stderr, "hawser: the archive has no transaction log: it lacks most finished transactions, and does not show whether a commit is undone\n")
	}
}
