// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agentcmd

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/backupclient"
)

const flagRestored = "restored"

const unclaimDescription = `Ends the current claim, if any. If a process is waiting, it becomes the owner, and
writes require a claim again.

--restored repairs a cluster in which a full restore has fenced agents that were never
claimed. It unclaims every fenced agent, except those that have an owner or a version that
was saved under a claim. It reads as much as a backup, and is safe while clients work.

Examples:
   hawser agent unclaim researcher-7 --reason repaired
   hawser agent unclaim --restored --all-namespaces --dry-run`

// UnclaimCommand returns the "hawser agent unclaim" command.
func UnclaimCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "unclaim", Usage: "allow writes to an agent without a claim", ArgsUsage: "[AGENT]", Description: unclaimDescription,
		Flags: []cli.Flag{
			&cli.StringFlag{Name: cmdutil.FlagReason, Usage: "`TEXT` that the owner receives as the reason"},
			&cli.BoolFlag{Name: flagRestored, Usage: "instead of AGENT, unclaim all agents that have no owner and never saved under a claim"},
			&cli.StringFlag{Name: cmdutil.FlagPrefix, Usage: "with --restored, select only the agents below `PREFIX`"},
			&cli.BoolFlag{Name: cmdutil.FlagAllNamespaces, Usage: "with --restored, select all namespaces instead of --namespace"},
			&cli.BoolFlag{Name: cmdutil.FlagDryRun, Usage: "with --restored, list the agents and change nothing"},
		},
		Action: func(c *cli.Context) error {
			if err := checkUnclaim(c); err != nil {
				return err
			}
			if c.Bool(flagRestored) {
				return unclaimRestored(env, c)
			}
			return cmdutil.WithClient(c, func(ctx context.Context, conn *client.Client) error {
				agent := conn.Agent(c.Args().First())
				if err := agent.Unclaim(ctx, c.String(cmdutil.FlagReason)); err != nil {
					return err
				}
				return env.Result(c, struct {
					Namespace string `json:"namespace"`
					Agent     string `json:"agent"`
					Unclaimed bool   `json:"unclaimed"`
				}{agent.ID().Namespace, agent.ID().Name, true}, "%s accepts writes without a claim\n", cmdutil.Escape(agent.ID().String()))
			})
		},
	}
}

func checkUnclaim(c *cli.Context) error {
	isRestored := c.Bool(flagRestored)
	for _, flag := range []string{cmdutil.FlagPrefix, cmdutil.FlagAllNamespaces, cmdutil.FlagDryRun} {
		if c.IsSet(flag) && !isRestored {
			return cmdutil.UsageErrorf("--%s needs --%s", flag, flagRestored)
		}
	}
	switch {
	case !isRestored && !c.Args().Present():
		return cmdutil.UsageErrorf("AGENT is missing")
	case isRestored && c.Args().Present():
		return cmdutil.UsageErrorf("--%s excludes AGENT; select agents with --%s", flagRestored, cmdutil.FlagPrefix)
	case c.Bool(cmdutil.FlagAllNamespaces) && (c.IsSet(cmdutil.FlagNamespace) || c.IsSet(cmdutil.FlagPrefix)):
		return cmdutil.UsageErrorf("--%s excludes --%s and --%s", cmdutil.FlagAllNamespaces, cmdutil.FlagNamespace, cmdutil.FlagPrefix)
	}
	return nil
}

// unfencedView is the JSON result of "hawser agent unclaim --restored".
type unfencedView struct {
	// Agents names the unclaimed agents, with their namespaces. Skipped counts those that stay fenced.
	Agents  []string `json:"agents"`
	Skipped int      `json:"skipped"`
	DryRun  bool     `json:"dry_run"`
}

func unclaimRestored(env *cmdutil.Env, c *cli.Context) error {
	cfg, err := cmdutil.ClientConfig(c, cmdutil.Endpoints(c))
	if err != nil {
		return err
	}
	options := backupclient.UnfenceOptions{
		AllNamespaces: c.Bool(cmdutil.FlagAllNamespaces), Prefix: c.String(cmdutil.FlagPrefix),
		Reason: c.String(cmdutil.FlagReason), DryRun: c.Bool(cmdutil.FlagDryRun),
	}
	if c.IsSet(cmdutil.FlagTimeout) {
		options.Stall = c.Duration(cmdutil.FlagTimeout)
	}
	result, err := backupclient.Unfence(c.Context, cfg, options)
	err = cmdutil.Explain(err, cmdutil.Endpoints(c))
	if err != nil && len(result.Agents) == 0 {
		return err
	}
	if err != nil {
		err = fmt.Errorf("%w; repeat the command for the remaining agents", err)
	}
	return errors.Join(err, printUnfenced(env, c, result))
}

func printUnfenced(env *cmdutil.Env, c *cli.Context, result backupclient.Unfenced) error {
	view := unfencedView{Agents: []string{}, Skipped: result.Skipped, DryRun: c.Bool(cmdutil.FlagDryRun)}
	var names strings.Builder
	for _, id := range result.Agents {
		view.Agents = append(view.Agents, id.String())
		names.WriteString(cmdutil.Escape(id.String()) + "\n")
	}
	verb := "unclaimed"
	if view.DryRun {
		verb = "would unclaim"
	}
	scope := "namespace " + c.String(cmdutil.FlagNamespace)
	if c.Bool(cmdutil.FlagAllNamespaces) {
		scope = "all namespaces"
	}
	return env.Result(c, view, "%s%s %s in %s; skipped %d with an owner or a save under a claim\n",
		names.String(), verb, cmdutil.Plural(len(view.Agents), "agent"), scope, view.Skipped)
}
