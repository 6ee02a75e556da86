// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package statecmd

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/jsonview"
)

const (
	flagKeepWithin          = "keep-within"
	flagExpireAfter         = "expire-after"
	flagExpireFinishedAfter = "expire-finished-after"
)

// RetentionShowCommand returns the "hawser retention show" command.
func RetentionShowCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "show", Usage: "show retention policies", ArgsUsage: "[PREFIX]",
		Description: `Lists the policies of the namespace, and shows which policy applies to the agents
below PREFIX. The policy with the longest matching prefix takes precedence, then the
namespace's policy, then the default. It also shows whether retention is paused.

Examples:
   hawser retention show
   hawser retention show crew/`,
		Action: cmdutil.Online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			r, err := conn.Retention(ctx, c.Args().First())
			if err != nil {
				return err
			}
			if cmdutil.WantsJSON(c) {
				return env.WriteJSON(cmdutil.NewRetentionView(r))
			}
			return PrintRetention(env, r)
		}),
	}
}

// RetentionSetCommand returns the "hawser retention set" command.
func RetentionSetCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "set", Usage: "set or remove a retention policy", ArgsUsage: "[PREFIX]",
		Description: `Sets the policy of the agents below PREFIX, or of the whole namespace. A version
is kept if any rule keeps it. The head, pinned versions and versions in cuts are always
kept. All other versions are soon removed permanently, so try --dry-run first.

With --expire-after, agents that have not been saved for that long are deleted. An agent does
not expire while a process owns it or waits for it, or while it is in an open transaction.
It also does not expire if it has messages, pinned versions, versions in cuts, or effects
that are open or newer than the head.

--expire-finished-after deletes only finished agents, such as durable runs that are done or
cancelled, even if they have unread messages. Runs that sleep, wait or have failed stay.

Examples:
   hawser retention set crew/ --keep-last 10 --keep-daily 7 --dry-run
   hawser retention set crew/ --keep-last 10 --keep-daily 7
   hawser retention set --keep-within 30d
   hawser retention set threads/ --keep-last 100 --expire-after 90d
   hawser retention set runs/ --keep-all --expire-finished-after 30d
   hawser retention set --keep-all
   hawser retention set crew/ --remove`,
		Flags: []cli.Flag{
			&cli.Uint64Flag{Name: "keep-last", Usage: "keep the newest `N` versions"},
			&cli.StringFlag{Name: flagKeepWithin, Usage: "keep versions newer than this `DURATION`, such as 30d, 2w or 1d12h"},
			&cli.Uint64Flag{Name: "keep-hourly", Usage: "keep the newest version of each of the last `N` hours that have one"},
			&cli.Uint64Flag{Name: "keep-daily", Usage: "keep the newest version of each of the last `N` days that have one"},
			&cli.Uint64Flag{Name: "keep-weekly", Usage: "keep the newest version of each of the last `N` weeks that have one"},
			&cli.StringFlag{Name: flagExpireAfter, Usage: "delete agents that have not changed for this `DURATION`; requires a rule or --keep-all"},
			&cli.StringFlag{Name: flagExpireFinishedAfter, Usage: "delete agents that finished at least this `DURATION` ago; requires a rule or --keep-all"},
			&cli.BoolFlag{Name: "keep-all", Usage: "keep every version"},
			&cli.BoolFlag{Name: "remove", Usage: "remove the policy, so that the next wider policy applies"},
			&cli.BoolFlag{Name: "dry-run", Usage: "show what would be removed, without changing anything"},
		},
		Action: func(c *cli.Context) error {
			connect := cmdutil.WithClient
			if c.Bool(cmdutil.FlagDryRun) && !c.IsSet(cmdutil.FlagTimeout) {
				connect = cmdutil.WithStreamingClient // the count continues while a node responds
			}
			return connect(c, func(ctx context.Context, conn *client.Client) error { return runRetentionSet(ctx, env, c, conn) })
		},
	}
}

// RetentionResumeCommand returns the "hawser retention resume" command.
func RetentionResumeCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "resume", Usage: "end the pause of retention after a restore",
		Description: `After a full restore or a recovery, retention removes nothing for 24 hours. This
command ends the pause in all namespaces. The agents and versions that the policies do not
keep are then removed permanently, so check the policies first.

Examples:
   hawser retention resume`,
		Action: cmdutil.Online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			wasPaused, err := conn.ResumeRetention(ctx)
			if err != nil {
				return err
			}
			text := "retention is not paused"
			if wasPaused {
				text = "resumed; agents and versions that are not retained are removed in the background"
			}
			return env.Result(c, jsonview.Resumed{WasPaused: wasPaused}, "%s\n", text)
		}),
	}
}

func runRetentionSet(ctx context.Context, env *cmdutil.Env, c *cli.Context, conn *client.Client) error {
	rules, err := retentionRules(c)
	if err != nil {
		return err
	}
	var options []client.RetentionOption
	if c.Bool(cmdutil.FlagDryRun) {
		options = append(options, client.DryRun(), countProgress(env))
	}
	var change client.Pruning
	done := "set"
	if c.Bool("remove") {
		done = "removed"
		change, err = conn.RemoveRetention(ctx, c.Args().First(), options...)
	} else {
		change, err = conn.SetRetention(ctx, c.Args().First(), rules, options...)
	}
	switch {
	case err != nil:
		return err
	case c.Bool(cmdutil.FlagDryRun):
		return env.Result(c, jsonview.OfPruning(change, true), "would remove %s of %s, up to %d bytes as stored\n",
			cmdutil.Plural(change.Versions, "version"), cmdutil.Plural(change.Agents, "agent"), change.Bytes)
	case !change.PausedUntil.IsZero():
		return env.Result(c, jsonview.OfPruning(change, false), "%s; %s\n", done, cmdutil.RetentionPauseText(change.PausedUntil))
	}
	return env.Result(c, jsonview.OfPruning(change, false), "%s; versions that are no longer retained are removed in the background\n", done)
}

// countProgress prints the progress of a dry run every two seconds.
func countProgress(env *cmdutil.Env) client.RetentionOption {
	notified := time.Now()
	return client.Counted(func(p client.Pruning) {
		if time.Since(notified) >= 2*time.Second {
			notified = time.Now()
			cmdutil.Notef(env.Stderr, "hawser: still counting; found %s of %s so far\n", cmdutil.Plural(p.Versions, "version"), cmdutil.Plural(p.Agents, "agent"))
		}
	})
}

// retentionRules returns the retention rules from the flags. It requires exactly one of: some
// rules, --keep-all, or --remove.
func retentionRules(c *cli.Context) (hawser.Retention, error) {
	r := hawser.Retention{
		KeepLast: c.Uint64("keep-last"), KeepHourly: c.Uint64("keep-hourly"),
		KeepDaily: c.Uint64("keep-daily"), KeepWeekly: c.Uint64("keep-weekly"),
	}
	var err error
	if r.KeepWithin, err = cmdutil.AgeFromFlag(c, flagKeepWithin); err != nil {
		return r, err
	}
	if r.ExpireAfter, err = cmdutil.AgeFromFlag(c, flagExpireAfter); err != nil {
		return r, err
	}
	if r.ExpireFinishedAfter, err = cmdutil.AgeFromFlag(c, flagExpireFinishedAfter); err != nil {
		return r, err
	}
	for _, flag := range []string{flagExpireAfter, flagExpireFinishedAfter} {
		if c.IsSet(flag) && c.Bool("remove") {
			return r, cmdutil.UsageErrorf("--%s and --remove are mutually exclusive", flag)
		}
	}
	if cmdutil.CountTrue(!r.KeepsAll(), c.Bool("keep-all"), c.Bool("remove")) != 1 {
		return r, cmdutil.UsageErrorf("specify exactly one of: rules (such as --keep-last N, with N at least 1), --keep-all, or --remove")
	}
	return r, nil
}

// PrintRetention prints the policies as a table, and then the rules in effect.
func PrintRetention(env *cmdutil.Env, r client.EffectiveRetention) error {
	if len(r.Policies) > 0 {
		t := cmdutil.NewTable("PREFIX", "KEEPS")
		for _, policy := range r.Policies {
			t.Add(prefixText(policy.Prefix), rulesText(policy.Retention))
		}
		if err := t.Write(env.Stdout); err != nil {
			return err
		}
	}
	source := "the default"
	if r.Source != nil {
		source = "the policy of " + prefixText(r.Source.Prefix)
	}
	if err := env.Printf("kept: %s, by %s\n", rulesText(r.Rules), cmdutil.Escape(source)); err != nil || r.PausedUntil.IsZero() {
		return err
	}
	return env.Printf("%s\n", cmdutil.RetentionPauseText(r.PausedUntil))
}

func prefixText(prefix string) string {
	if prefix == "" {
		return "(the namespace)"
	}
	return prefix
}

// rulesText describes retention rules in words.
func rulesText(r hawser.Retention) string {
	text := keptText(r)
	if r.ExpireAfter > 0 {
		text += "; agents expire after " + cmdutil.FormatAge(r.ExpireAfter)
	}
	if r.ExpireFinishedAfter > 0 {
		text += "; finished agents expire after " + cmdutil.FormatAge(r.ExpireFinishedAfter)
	}
	return text
}

func keptText(r hawser.Retention) string {
	if r.KeepsAll() {
		return "all versions"
	}
	var rules []string
	for _, rule := range []struct {
		n    uint64
		what string
	}{{r.KeepLast, "last %d"}, {r.KeepHourly, "%d hourly"}, {r.KeepDaily, "%d daily"}, {r.KeepWeekly, "%d weekly"}} {
		if rule.n > 0 {
			rules = append(rules, fmt.Sprintf(rule.what, rule.n))
		}
	}
	if r.KeepWithin > 0 {
		rules = append(rules, "within "+cmdutil.FormatAge(r.KeepWithin))
	}
	return strings.Join(rules, ", ")
}
