// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"iter"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/rpc/jsonview"
)

func (p *program) agentWaiting() *cli.Command {
	return &cli.Command{
		Name: "waiting", Usage: "list what waits for a person", ArgsUsage: "[PREFIX]",
		Description: `KIND says what to do:
   question      a durable run asks:
                 python -m hawserdb.durable answer ID ANSWER
                 or a LangGraph thread does: answer it in the console
   message       somebody asks an agent that nobody runs:
                 hawser message answer AGENT MESSAGE
   effect        nobody knows whether it ran:
                 hawser effect resolve AGENT EFFECT
   transaction   an agent without an owner has not acknowledged its decision:
                 hawser txn resolve TXN AGENT
   quarantine    nobody is to run the agent:
                 hawser agent unquarantine AGENT

PREFIX is whole segments of a name: "crew" shows crew and crew/a, not crewman.

Examples:
   hawser agent waiting
   hawser agent waiting crew -o json`,
		Flags: []cli.Flag{limitFlag()},
		Action: listed(p, func(ctx context.Context, c *cli.Context, conn *client.Client, limit int) iter.Seq2[hawser.Waiting, error] {
			return conn.Waiting(ctx, c.Args().First(), beyond(limit), p.tellLooked())
		}, jsonview.OfWaiting, columns[hawser.Waiting]{
			[]string{"KIND", "AGENT", "WHAT", "SINCE", "INSTANCE", "TEXT"},
			func(w hawser.Waiting) []string {
				return []string{w.Kind.String(), w.Agent.Name, cmp.Or(w.ID, optional(w.Number)), clock(w.Since), w.Instance, w.Text}
			},
		}),
	}
}

// tellLooked returns an option that prints the progress of a scan over all agents to stderr every
// two seconds.
func (p *program) tellLooked() client.ListOption {
	told := time.Now()
	return client.Looked(func(to string) bool {
		if time.Since(told) >= 2*time.Second {
			told = time.Now()
			say(p.stderr, "hawser: looked as far as agent %q; a PREFIX makes it faster\n", to)
		}
		return true
	})
}
