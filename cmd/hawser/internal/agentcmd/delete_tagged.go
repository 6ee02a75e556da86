// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agentcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/rpc/wire"
	"github.com/hawserdb/hawser/internal/thread"
)

const (
	errUntagged            skipError = "an agent without the tag has taken the name; to include that agent, delete it by name"
	errDeletedAfterListing skipError = "deleted after being listed; repeat the command"
)

// unreachedNotice accompanies every purge by tag, because an empty result does not prove an erasure.
const unreachedNotice = "--tag does not find agents that you may not read, or that exist only in backups, " +
	"such as agents that expired or were deleted over 7 days ago; purge those by name"

// tagDeletion deletes the agents that --tag selects.
type tagDeletion struct {
	conn    *client.Client
	options []client.DeleteOption
}

// execute is like [executeBatch], but replaces b.change, and fails if an agent with the tags remains.
func (d tagDeletion) execute(env *cmdutil.Env, c *cli.Context, call cmdutil.Caller, b batch) (changed int, err error) {
	tags, err := wire.QueryTags(c.StringSlice(cmdutil.FlagTag))
	if err != nil {
		return 0, err
	}
	if c.Bool(flagPurge) {
		cmdutil.Notef(env.Stderr, "hawser: %s\n", unreachedNotice)
	}
	b.warning = "LangGraph threads include their subgraphs. " + b.warning
	b.change = func(ctx context.Context, item batchItem) error {
		for { // ends with ctx
			if err := d.delete(ctx, c, item, tags); !errors.Is(err, hawser.ErrConflict) {
				return err
			}
		}
	}
	if changed, err = executeBatch(env, c, call, b); err != nil || c.Bool(cmdutil.FlagDryRun) {
		return changed, err
	}
	return changed, d.checkNoneLeft(c, b.verb)
}

// delete deletes one agent if it still has the tags. Even --force deletes only the version whose tags
// were checked, so the caller retries after a conflict.
func (d tagDeletion) delete(ctx context.Context, c *cli.Context, item batchItem, tags []string) error {
	agent := d.conn.Agent(item.Agent)
	head, owner, err := taggedHead(ctx, agent, tags)
	switch {
	case err != nil || head == 0 && !c.Bool(flagPurge):
		return err
	case c.Bool(cmdutil.FlagForce):
	case owner != "":
		return ownedBy(owner)
	case head != 0 && head != item.head:
		return errSavedAfterListing
	}
	var cond thread.Condition
	if head != 0 {
		cond.Expect = &head
	} else if err := d.checkTrashUnchanged(ctx, item); err != nil {
		return err
	}
	return thread.Delete(ctx, d.conn, item.Agent, cond, c.Bool(flagPurge), func() error {
		if head == 0 { // thread.Delete undeletes a thread to find its subgraphs
			if head, _, err = taggedHead(ctx, agent, tags); err != nil {
				return err
			}
		}
		return agent.Delete(ctx, append(slices.Clip(d.options), client.ExpectVersion(head))...)
	})
}

// checkTrashUnchanged fails if an agent with the item's name was deleted after the item was listed,
// because that agent may lack the tags.
func (d tagDeletion) checkTrashUnchanged(ctx context.Context, item batchItem) error {
	for now, err := range d.conn.DeletedAgents(ctx, item.Agent, client.Limit(1)) {
		if err != nil {
			return err
		}
		if now.ID.Name == item.Agent && !now.DeletedAt.Equal(item.deletedAt) {
			return errDeletedAfterListing
		}
	}
	return nil
}

// taggedHead returns the agent's owner and newest version, which is 0 for a deleted agent. It fails if
// that version lacks one of the tags.
func taggedHead(ctx context.Context, agent *client.Agent, tags []string) (head uint64, owner string, err error) {
	now, err := agent.Show(ctx)
	switch {
	case errors.Is(err, hawser.ErrNotFound):
		return 0, "", nil
	case now.Version == nil:
		return 0, now.Owner, err
	case slices.ContainsFunc(tags, func(tag string) bool { return !slices.Contains(now.Version.Tags, tag) }):
		return 0, "", errUntagged
	}
	return now.Version.Number, now.Owner, nil
}

// checkNoneLeft repeats the query, because programs may have tagged or reordered agents since the
// first page was read.
func (d tagDeletion) checkNoneLeft(c *cli.Context, verb string) error {
	left := func(id hawser.AgentID, err error) error {
		if err != nil {
			return fmt.Errorf("check for remaining agents: %w", err)
		}
		return hawser.Errorf(hawser.CodeConflict, verb, id.String(), "the agent has the tag, but was saved after the command listed the agents; repeat the command")
	}
	prefix, filter := c.String(cmdutil.FlagPrefix), append(cmdutil.TagFilter(c), client.Limit(1))
	for a, err := range d.conn.Agents(c.Context, prefix, filter...) {
		return left(a.ID, err)
	}
	if c.Bool(flagPurge) {
		for a, err := range d.conn.DeletedAgents(c.Context, prefix, filter...) {
			return left(a.ID, err)
		}
	}
	return nil
}
