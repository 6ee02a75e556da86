// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/cmd/hawser/internal/txncmd"
	"github.com/hawserdb/hawser/internal/app/archiveview"
	"github.com/hawserdb/hawser/internal/app/jsonview"
)

func txnCommands(env *cmdutil.Env) *cli.Command {
	return queryGroup("txn", "list and show the transactions in an archive, and their changes", &cli.Command{
		Name: "list", Usage: "list the unfinished transactions in an archive, or its transaction log", ArgsUsage: "FILE",
		Description: queryHelp("txn list", " With --log, --since, --until, --agent or --diff, it lists the decisions, oldest first. "+
			"Here --until selects decisions; to read an earlier backup, specify its file.\n\n"+txncmd.DiffHelp, " --since 2h --agent alice --diff"),
		Flags: slices.Concat(txncmd.LogFilterFlags(), []cli.Flag{cmdutil.LimitFlag(), fromClusterFlag("in the location of FILE, use")}, cmdutil.ArchiveKeyFlags()),
		Action: func(c *cli.Context) error {
			if txncmd.SelectsLog(c) {
				return listDecisions(env, c)
			}
			return query(env, func(c *cli.Context, v archiveview.View) error {
				if !cmdutil.WantsJSON(c) {
					cmdutil.Notef(env.Stderr, "hawser: listing the unfinished transactions; --log lists the decided ones\n")
				}
				return cmdutil.PrintList(env, c, v.Txns(c.Context, c.String(cmdutil.FlagNamespace)), jsonview.OfTransaction, txncmd.TxnColumns)
			})(c)
		},
	}, &cli.Command{
		Name: "show", Usage: "show a transaction in an archive, and what it changed", ArgsUsage: "FILE TXN",
		Description: queryHelp("txn show", "\n\n"+txncmd.DiffHelp, " order-4711 --diff"),
		Flags:       append(chainFlags("FILE"), txncmd.DiffFlag(), cmdutil.FullFlag()),
		Action: query(env, func(c *cli.Context, v archiveview.View) error {
			t, err := findNamed(c, func(r reading) (hawser.TxnInfo, error) {
				return v.Txn(c.Context, hawser.TxnID{Namespace: r.namespace, ID: r.name})
			})
			if err != nil {
				return err
			}
			noteNoLog(env, v)
			return txncmd.ShowTxn(env, c, t, archivedStates(c.Context, v))
		}),
	})
}

func listDecisions(env *cmdutil.Env, c *cli.Context) error {
	if c.IsSet(flagUntil) && c.String(flagUntil) == "" {
		return cmdutil.UsageErrorf("--%s must not be empty", flagUntil)
	}
	r, err := newestBackupReader(env, c) // --until belongs to the filter
	if err != nil {
		return err
	}
	return r.with(func(o opened) error {
		filter, err := txncmd.LogFilter(c, o.Header().StateTime)
		if err != nil {
			return err
		}
		if !filter.Until.IsZero() && filter.Until.Before(filter.Since) {
			return cmdutil.UsageError("the period ends before it starts")
		}
		id := hawser.AgentID{Namespace: c.String(cmdutil.FlagNamespace)}
		if filter.Agent != "" {
			if id, err = resolveWorker(env, c, o.Archive, filter.Agent); err != nil {
				return err
			}
			filter.Agent = id.Name
		}
		v := archiveview.Of(o.Archive)
		noteNoLog(env, v)
		return txncmd.PrintLog(env, c, v.TxnLog(c.Context, id.Namespace, archiveview.TxnFilter(filter)), archivedStates(c.Context, v))
	})
}

func noteNoLog(env *cmdutil.Env, v archiveview.View) {
	if h := v.Header(); h.Work && !h.TxnLog {
		cmdutil.Notef(env.Stderr, "hawser: the archive has no transaction log: it lacks most finished transactions, and does not show whether a commit is undone\n")
	}
}
