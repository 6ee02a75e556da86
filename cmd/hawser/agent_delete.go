// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
)

const flagPurge = "purge"

// purgeLevel is the first feature level at which a cluster removes purged agents from its archives.
const purgeLevel = 2

func (p *program) agentDelete() *cli.Command {
	return &cli.Command{
		Name: "delete", Usage: "delete an agent and all its versions", ArgsUsage: "[AGENT]",
		Description: `The command deletes the agent only if the head has not changed since the command
started, or is the version in --expect-version. Version numbers are never reused: a new
agent with the same name continues the numbering. "hawser agent undelete" brings the agent
back for 7 days, unless the disks need the space.

Older archives still contain the agent, and restoring one of them brings the agent back.
With --purge the cluster also removes the agent from its own archives, and the command
says when. --purge also works on an agent that is already deleted. For your own copies of
archives, use "hawser snapshot purge".

With --prefix, the command shows which agents it would delete, and asks. It leaves out
an agent that has an owner or that was saved since, unless you add --force. It names the
agents that it left out, and then exits with code 4, or with 1 if you lack the role for one
of them. To resume after an interruption, repeat the command.

Examples:
   hawser agent delete researcher-7
   hawser agent delete researcher-8 --expect-version 1
   hawser agent delete --prefix crew --dry-run`,
		Flags: append([]cli.Flag{
			&cli.Uint64Flag{Name: flagExpect, Usage: "delete only if the head is version `N`", DefaultText: "the head found at the start"},
			&cli.BoolFlag{Name: flagPurge, Usage: "delete it for good: nobody can bring it back"},
			&cli.StringFlag{Name: flagRequestID, Usage: "repeat the delete that printed this `ID`, unchanged"},
		}, prefixFlags("also delete agents that have an owner or that were saved meanwhile")...),
		Action: func(c *cli.Context) error {
			if err := checkPrefixFlags(c, flagExpect, flagRequestID); err != nil {
				return err
			}
			if c.IsSet(flagPrefix) {
				return withCalls(c, "", func(conn *client.Client, call caller) error { return p.deleteMany(c, conn, call) })
			}
			return withClient(c, func(ctx context.Context, conn *client.Client) error {
				agent := conn.Agent(c.Args().First())
				if !c.Bool(flagPurge) {
					return p.deleteAgent(ctx, c, agent)
				}
				_, unknown := agent.Show(ctx)
				if err := p.deleteAgent(ctx, c, agent); err != nil {
					return err
				}
				if errors.Is(unknown, hawser.ErrNotFound) {
					say(p.stderr, "hawser: the cluster does not know %s: if the name is right, only archives may still have it\n", escape(agent.ID().String()))
				}
				p.tellOfArchives(ctx, conn)
				return nil
			})
		},
	}
}

func (p *program) deleteAgent(ctx context.Context, c *cli.Context, agent *client.Agent) error {
	options, err := deleteOptions(c)
	if err != nil {
		return err
	}
	if c.Bool(flagPurge) {
		options = append(options, client.Purge())
	}
	if err := agent.Delete(ctx, options...); err != nil {
		return err
	}
	return p.result(c, struct {
		Namespace string `json:"namespace"`
		Agent     string `json:"agent"`
		Deleted   bool   `json:"deleted"`
	}{agent.ID().Namespace, agent.ID().Name, true}, "deleted %s\n", escape(agent.ID().String()))
}

// deleteMany deletes the agents below --prefix. With --purge it includes deleted agents that can
// still be undeleted.
func (p *program) deleteMany(c *cli.Context, conn *client.Client, call caller) error {
	m := many{verb: "delete", done: "deleted", warning: `"hawser agent undelete" brings them back for 7 days, but not their waiting messages.`}
	var options []client.DeleteOption
	live := map[string]bool{}
	for a, err := range conn.Agents(c.Context, c.String(flagPrefix)) {
		if err != nil {
			return explain(err, endpoints(c))
		}
		one := member{Agent: a.ID.Name, Versions: a.Versions, StoredSize: a.StoredSize, head: a.Version.Number}
		if a.Owner != "" && !c.Bool(flagForce) {
			one.LeftOut = ownedBy(a.Owner).Error()
		}
		m.members, live[a.ID.Name] = append(m.members, one), true
	}
	if c.Bool(flagPurge) {
		m.verb, m.done, m.warning, options = "purge", "purged", "Nobody can bring them back.", append(options, client.Purge())
		for d, err := range conn.DeletedAgents(c.Context, c.String(flagPrefix)) {
			if err != nil {
				return explain(err, endpoints(c))
			}
			if !live[d.ID.Name] {
				m.members = append(m.members, deletedMember(d))
			}
		}
	}
	m.change = func(ctx context.Context, one member) error {
		return deleteMember(ctx, conn.Agent(one.Agent), one.head, c.Bool(flagForce), options)
	}
	changed, err := p.changeMany(c, call, m)
	if changed > 0 && c.Bool(flagPurge) {
		_ = call(func(ctx context.Context) error { p.tellOfArchives(ctx, conn); return nil })
	}
	return err
}

// deleteMember deletes an agent if it still has no owner and its head is still the one that was
// shown to the user (0 for none). force skips both checks.
func deleteMember(ctx context.Context, agent *client.Agent, head uint64, force bool, options []client.DeleteOption) error {
	if !force { // the confirmation prompt may have been open for minutes
		now, err := agent.Show(ctx)
		switch {
		case errors.Is(err, hawser.ErrNotFound):
		case err != nil:
			return err
		case now.Owner != "":
			return ownedBy(now.Owner)
		case now.Version != nil && now.Version.Number != head:
			return errSavedMeanwhile
		case now.Version != nil:
			options = append(slices.Clip(options), client.ExpectVersion(head))
		}
	}
	switch err := agent.Delete(ctx, options...); {
	case errors.Is(err, hawser.ErrConflict):
		return errSavedMeanwhile
	case errors.Is(err, hawser.ErrNotFound): // already deleted by another client
		return nil
	default:
		return err
	}
}

const errSavedMeanwhile leftOutError = "it was saved meanwhile; --force includes it"

func ownedBy(owner string) error {
	return leftOutError(fmt.Sprintf("%q owns it; --%s includes it", owner, flagForce))
}

// tellOfArchives prints how a purge affects existing archives.
func (p *program) tellOfArchives(ctx context.Context, conn *client.Client) {
	status, err := conn.Cluster().Status(ctx)
	if err != nil { // the deletion has succeeded regardless
		status = client.Status{}
	}
	say(p.stderr, "hawser: %s\n", archivedText(status))
}

// archivedText describes how long archives still contain a purged agent.
func archivedText(status client.Status) string {
	switch {
	case status.BackupEvery == 0:
		return "archives that were made before still hold it; \"hawser snapshot purge\" takes it out"
	case status.FeatureLevel < purgeLevel && status.BackupKeep == 0:
		return "archives that were made before still hold it until you remove them: the cluster keeps all"
	case status.FeatureLevel < purgeLevel:
		return fmt.Sprintf("the cluster's archives may hold it for another %s, others until you remove them", ageText(status.BackupKeep+status.BackupEvery))
	}
	return fmt.Sprintf("the cluster removes the agent from its archives after the next backup, which begins within %s; for your own copies use \"hawser snapshot purge\"",
		ageText(status.BackupEvery))
}

// deleteOptions returns the precondition of the delete. Without a flag it returns none, and the
// client deletes whichever head it finds.
func deleteOptions(c *cli.Context) ([]client.DeleteOption, error) {
	switch {
	case c.IsSet(flagRequestID) && c.IsSet(flagExpect):
		return nil, usageErrorf("--%s and --%s exclude each other", flagExpect, flagRequestID)
	case c.IsSet(flagExpect) && c.Uint64(flagExpect) == 0:
		return nil, usageErrorf("--%s 0: there would be nothing to delete", flagExpect)
	case c.IsSet(flagExpect):
		return []client.DeleteOption{client.ExpectVersion(c.Uint64(flagExpect))}, nil
	case c.IsSet(flagRequestID):
		id, err := parseRequest(c, hawser.RequestDelete)
		return []client.DeleteOption{client.WithRequestID(id)}, err
	}
	return nil, nil
}
