// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
)

func (p *program) agentUndelete() *cli.Command {
	return &cli.Command{
		Name: "undelete", Usage: "bring back an agent that was deleted", ArgsUsage: "[AGENT]",
		Description: `Brings back an agent that was deleted in the last 7 days, with all its versions,
pins and effects. Its waiting messages and its owner's claim do not come back.

If a program has made a new agent of that name, the deleted versions are inserted before
the new versions, and the head does not change. The command prints how to continue from
the last version before the delete, under this name or another.

With --prefix, the command shows which agents it would bring back and when they were
deleted, and asks. It leaves out a name that a new agent has, unless you add --force. It
names the agents that it left out, and then exits with code 4, or with 1 if you lack the
role for one of them. To resume after an interruption, repeat the command.

Examples:
   hawser agent undelete researcher-7
   hawser agent undelete --prefix crew --dry-run`,
		Flags: prefixFlags("also undelete agents whose names new agents have"),
		Action: func(c *cli.Context) error {
			if err := checkPrefixFlags(c); err != nil {
				return err
			}
			if c.IsSet(flagPrefix) {
				return withCalls(c, "", func(conn *client.Client, call caller) error { return p.undeleteMany(c, conn, call) })
			}
			return withClient(c, func(ctx context.Context, conn *client.Client) error {
				agent := conn.Agent(c.Args().First())
				v, err := agent.Undelete(ctx)
				if err != nil {
					return err
				}
				before, err := lastBeforeDeletes(ctx, agent)
				if err != nil { // the undelete has succeeded, and listing a long history may always time out
					say(p.stderr, "hawser: not all versions were searched for earlier deletes: %s\n", escape(err.Error()))
				}
				lines := []string{fmt.Sprintf("%s is there, the newest version is %d\n", escape(v.Agent.String()), v.Number)}
				for _, number := range before {
					lines = append(lines, continueFrom(c, v.Agent.Name, number))
				}
				return p.result(c, struct {
					versionView
					BeforeDeletes []uint64 `json:"before_deletes"`
				}{viewVersion(v), before}, "%s", strings.Join(lines, ""))
			})
		},
	}
}

// undeleteMany undeletes the deleted agents below --prefix.
func (p *program) undeleteMany(c *cli.Context, conn *client.Client, call caller) error {
	m := many{verb: "undelete", done: "undeleted", warning: "They come back without their waiting messages."}
	for d, err := range conn.DeletedAgents(c.Context, c.String(flagPrefix)) {
		if err != nil {
			return explain(err, endpoints(c))
		}
		one := deletedMember(d)
		if d.Recreated && !c.Bool(flagForce) {
			one.LeftOut = "a new agent has the name; --" + flagForce + " inserts the deleted versions before its versions"
		}
		m.members = append(m.members, one)
	}
	m.change = func(ctx context.Context, one member) error {
		_, err := conn.Agent(one.Agent).Undelete(ctx)
		return err
	}
	_, err := p.changeMany(c, call, m)
	return err
}

// deletesShown is the maximum number of deletes that one undelete can undo.
const deletesShown = 8

// lastBeforeDeletes returns the numbers of the versions after which the agent was deleted and
// recreated, newest first. It returns partial results with an error. It relies on the first version
// of a recreated agent having no parent.
func lastBeforeDeletes(ctx context.Context, agent *client.Agent) ([]uint64, error) {
	numbers, wasFirst := []uint64{}, false
	for v, err := range agent.Versions(ctx, client.Limit(0)) {
		if err != nil {
			return numbers, err
		}
		if wasFirst {
			numbers = append(numbers, v.Number)
		}
		if len(numbers) == deletesShown {
			break
		}
		wasFirst = v.Parent == 0
	}
	return numbers, nil
}

// continueFrom explains how to continue from the last version before a delete.
func continueFrom(c *cli.Context, name string, number uint64) string {
	var flags []string
	if c.IsSet(flagNamespace) {
		flags = []string{"--" + flagNamespace, c.String(flagNamespace)}
	}
	text := strconv.FormatUint(number, 10)
	rollback := hawser.Suggest("hawser state rollback", []string{name, text}, append(flags, "--"+flagForce)...)
	fork := hawser.Suggest("hawser agent fork", []string{name + "@" + text, name + "-" + text}, flags...)
	return fmt.Sprintf("it was deleted after version %d and made anew; to continue from that version:\n   %s\nor under another name:\n   %s\n",
		number, rollback, fork)
}
