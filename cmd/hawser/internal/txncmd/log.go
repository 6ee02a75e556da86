// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package txncmd

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/jsonview"
)

const (
	flagLog     = "log"
	flagSince   = "since"
	flagUntil   = "until"
	flagAgent   = "agent"
	flagKeep    = "keep"
	flagMaxSize = "max-size"
)

// LogFilterFlags returns the flags that select entries of the transaction log.
func LogFilterFlags() []cli.Flag {
	return []cli.Flag{
		&cli.BoolFlag{Name: flagLog, Usage: "list the transaction log"},
		&cli.StringFlag{Name: flagSince, Usage: "list the decisions since `TIME`, such as 2h or 2026-01-31T08:00:00Z"},
		&cli.StringFlag{Name: flagUntil, Usage: "list the decisions up to `TIME`"},
		&cli.StringFlag{Name: flagAgent, Usage: "list the decisions with the participant `AGENT`"},
		DiffFlag(),
		cmdutil.FullFlag(),
	}
}

// SelectsLog reports whether one of the [LogFilterFlags] is set.
func SelectsLog(c *cli.Context) bool {
	return c.Bool(flagLog) || c.Bool(flagDiff) || slices.ContainsFunc([]string{flagSince, flagUntil, flagAgent}, c.IsSet)
}

// LogFilter returns the decisions that the flags of [LogFilterFlags] select.
func LogFilter(c *cli.Context, clock cmdutil.Clock) (client.TxnFilter, error) {
	filter, err := cmdutil.ByEitherClock(clock, func(now time.Time) (client.TxnFilter, error) { return parseLogFilter(c, now) })
	if err == nil {
		cmdutil.NoteOpenEnd(c, flagUntil, filter.Until)
	}
	return filter, err
}

func parseLogFilter(c *cli.Context, now time.Time) (filter client.TxnFilter, err error) {
	filter.Agent = c.String(flagAgent)
	if filter.Since, err = cmdutil.ParseTime(flagSince, c.String(flagSince), now); err != nil {
		return filter, err
	}
	filter.Until, err = cmdutil.ParseEnd(flagUntil, c.String(flagUntil), filter.Since, now)
	return filter, err
}

func listLog(env *cmdutil.Env, c *cli.Context) error {
	limit, err := cmdutil.LimitFromFlag(c)
	if err != nil {
		return err
	}
	return cmdutil.WithStreamingClient(c, func(ctx context.Context, conn *client.Client) error {
		filter, err := LogFilter(c, cmdutil.ClusterClock(ctx, conn))
		if err != nil {
			return err
		}
		// The list itself reports any error, except that the status needs a wider role.
		if log, err := conn.TxnLogStatus(ctx); err == nil && log.Shortened && filter.Since.Before(log.Since) {
			cmdutil.Notef(env.Stderr, "hawser: the size limit has dropped entries, so the list is complete only since %s\n", cmdutil.FormatTime(log.Since))
		}
		return PrintLog(env, c, conn.TxnLog(ctx, filter, cmdutil.LimitPlusOne(limit)), liveStates(c, conn)) //nolint:contextcheck // each state has its own timeout
	})
}

// logColumns are the columns of "hawser txn list --log".
var logColumns = cmdutil.Columns[hawser.TxnInfo]{
	Header: []string{"TXN", "STATE", "DECIDED", "PARTICIPANTS", "REASON"},
	Row: func(t hawser.TxnInfo) []string {
		participants := jsonview.All(t.Participants, func(p hawser.TxnParticipant) string {
			if p.Version == 0 {
				return p.Agent.Name
			}
			return p.Agent.Name + "@" + cmdutil.FormatUint(p.Version)
		})
		return []string{t.ID.ID, stateOf(t), cmdutil.FormatTime(t.DecidedAt), strings.Join(participants, ", "), reasonOf(t)}
	},
}

// reasonOf returns the reason for a decision. For an expired transaction, it adds the missing votes.
func reasonOf(t hawser.TxnInfo) string {
	hasExpired := t.State == hawser.TxnAborted && !t.DeadlineAt.IsZero() && !t.DecidedAt.Before(t.DeadlineAt)
	var missing []string
	for _, p := range t.Participants {
		if hasExpired && p.Vote == hawser.VoteNone {
			missing = append(missing, p.Agent.Name)
		}
	}
	if len(missing) == 0 {
		return t.Reason
	}
	return t.Reason + "; no vote from " + strings.Join(missing, ", ")
}

func logCommand(env *cmdutil.Env) *cli.Command {
	show := func(ctx context.Context, c *cli.Context, conn *client.Client) error {
		status, err := conn.TxnLogStatus(ctx)
		if err != nil {
			return err
		}
		return printLogStatus(env, c, status)
	}
	return cmdutil.Group("log", "show and change the limits of the transaction log", &cli.Command{
		Name: "show", Usage: "show the limits, the size and the reach of the transaction log",
		Description: "\"hawser txn list --log\" lists the entries.\n\nExamples:\n   hawser txn log show",
		Action:      cmdutil.Online(show),
	}, &cli.Command{
		Name: "set", Usage: "change the limits of a namespace's transaction log",
		Description: `The defaults are 7d and 1GiB. The limits also apply to the existing entries. An id that
commits at most once can commit again after its entry has expired.

Examples:
   hawser txn log set --keep 30d --max-size 4GiB`,
		Flags: []cli.Flag{
			&cli.StringFlag{Name: flagKeep, Usage: "keep each decision for `AGE`, at least 1m"},
			&cli.StringFlag{Name: flagMaxSize, Usage: "drop the oldest unprotected entries above `SIZE`"},
		},
		Action: cmdutil.Online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			settings, err := logSettings(c)
			if err == nil {
				err = conn.SetTxnLog(ctx, settings)
			}
			if err != nil {
				return err
			}
			return show(ctx, c, conn)
		}),
	})
}

func logSettings(c *cli.Context) (s hawser.TxnLogSettings, err error) {
	if s.Keep, err = cmdutil.AgeFromFlag(c, flagKeep); err != nil {
		return s, err
	}
	if c.IsSet(flagMaxSize) {
		if s.MaxBytes, err = cmdutil.ParseSize(flagMaxSize, c.String(flagMaxSize)); err != nil {
			return s, err
		}
	}
	switch {
	case c.IsSet(flagKeep) && s.Keep == 0, c.IsSet(flagMaxSize) && s.MaxBytes == 0:
		return s, cmdutil.UsageError("a limit must be greater than 0; the log cannot be unlimited or switched off")
	case s == hawser.TxnLogSettings{}:
		return s, cmdutil.UsageErrorf("specify --%s, --%s or both", flagKeep, flagMaxSize)
	}
	return s, nil
}

func printLogStatus(env *cmdutil.Env, c *cli.Context, s hawser.TxnLogStatus) error {
	if cmdutil.WantsJSON(c) {
		return env.WriteJSON(jsonview.OfTransactionLog(s))
	}
	since := cmdutil.FormatTime(s.Since)
	if s.Shortened {
		since += " (shortened by the max size)"
	}
	protected := cmdutil.FormatBytes(int64(s.ProtectedBytes))
	if s.Full {
		protected += " (full: transactions that commit at most once are refused)"
	}
	return cmdutil.WriteFields(env.Stdout,
		"namespace", s.Namespace, "keep", cmdutil.FormatAge(s.Keep), "max size", cmdutil.FormatBytes(int64(s.MaxBytes)),
		"entries", cmdutil.FormatUint(s.Entries), "size", cmdutil.FormatBytes(int64(s.Bytes)), "protected", protected, "complete since", since)
}
