// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agentcmd

import (
	"context"
	"fmt"
	"strconv"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/jsonview"
)

// ClaimsCommand returns the "hawser agent claims" command.
func ClaimsCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "claims", Usage: "list the owners of agents and the waiting instances", ArgsUsage: "[PREFIX]",
		Description: "PREFIX matches whole name segments: \"crew\" lists crew and crew/a, not crewman.\n\n" +
			"Examples:\n   hawser agent claims\n   hawser agent claims crew --locks -o json",
		Flags: []cli.Flag{&cli.BoolFlag{Name: "locks", Usage: "list locks instead of claims"}},
		Action: cmdutil.OnlineStreaming(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			kind := hawser.ResourceClaim
			if c.Bool("locks") {
				kind = hawser.ResourceLock
			}
			holdings, err := cmdutil.Collect(conn.Holdings(ctx, kind, c.Args().First()))
			if err != nil {
				return err
			}
			return env.ResultTable(c, jsonview.All(holdings, cmdutil.NewHoldingView), holdingsTable(holdings))
		}),
	}
}

func holdingsTable(holdings []hawser.Holding) *cmdutil.Table {
	t := cmdutil.NewTable("NAME", "HOLDER", "FENCE", "SINCE", "TTL", "STATE", "WAITING")
	for _, h := range holdings {
		name, waiting := h.Resource.Name.Name, strconv.Itoa(h.Waiting)
		for _, holder := range h.Holders {
			state := "holds"
			if holder.Health != hawser.HealthUnknown {
				state += ", " + holder.Health.String()
			}
			if holder.Ending {
				state = "ending: " + holder.Reason
			}
			t.Add(name, holder.Instance, cmdutil.FormatUint(holder.Token), cmdutil.FormatTime(holder.Since), holder.TTL.String(), state, waiting)
		}
		for _, w := range h.Waiters {
			t.Add(name, w.Instance, "", cmdutil.FormatTime(w.Since), "", fmt.Sprintf("waits, priority %d", w.Priority), "")
		}
	}
	return t
}

// HandoverCommand returns the "hawser agent handover" command.
func HandoverCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "handover", Usage: "transfer an agent to a waiting instance", ArgsUsage: "AGENT INSTANCE",
		Description: "The cluster rejects the owner's writes immediately. INSTANCE becomes the owner when the\n" +
			"previous owner has stopped or its TTL has expired.\n\nExamples:\n   hawser agent handover researcher-7 worker-b --reason drained",
		Flags: []cli.Flag{&cli.StringFlag{Name: cmdutil.FlagReason, Usage: "`TEXT` that the owner receives as the reason"}},
		Action: cmdutil.Online(func(ctx context.Context, c *cli.Context, conn *client.Client) error {
			agent, to := conn.Agent(c.Args().First()), c.Args().Get(1)
			if err := agent.Handover(ctx, to, c.String(cmdutil.FlagReason)); err != nil {
				return err
			}
			return env.Result(c, struct {
				Namespace string `json:"namespace"`
				Agent     string `json:"agent"`
				To        string `json:"to"`
			}{agent.ID().Namespace, agent.ID().Name, to}, "handing over %s to %s\n", cmdutil.Escape(agent.ID().String()), cmdutil.Escape(to))
		}),
	}
}
