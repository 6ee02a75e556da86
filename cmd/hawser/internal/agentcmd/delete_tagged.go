// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agentcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/activity"
	"github.com/hawserdb/hawser/internal/app/thread"
	"github.com/hawserdb/hawser/internal/codec"
	"github.com/hawserdb/hawser/internal/layout"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

const (
	errUntagged            skipError = "an agent without the tag has taken the name; to include that agent, delete it by name"
	errDeletedAfterListing skipError = "deleted after being listed; repeat the command"
)

// unreadableNotice accompanies a purge by tag if the caller may read only a part of the selected prefix.
const unreadableNotice = "--tag does not find agents that you may not read"

// tagDeletion deletes the agents that --tag selects.
type tagDeletion struct {
	c       *cli.Context
	conn    *client.Client
	options []client.DeleteOption
	search  *thread.Search
	// listed has the sorted names of the batch.
	listed []string
	// forkHeads has the newest version of each fork at the time of the listing.
	forkHeads map[string]uint64
}

// deleteTagged executes a batch that lists the agents with the tags. It adds the server's records with
// the same metadata, and fails if a selected agent remains.
func deleteTagged(env *cmdutil.Env, c *cli.Context, conn *client.Client, call cmdutil.Caller, b batch, options []client.DeleteOption) error {
	tags, err := wire.QueryTags(c.StringSlice(cmdutil.FlagTag))
	if err != nil {
		return err
	}
	d := tagDeletion{c: c, conn: conn, options: options, search: &thread.Search{Client: conn, Tags: tags}, forkHeads: map[string]uint64{}}
	if b.items, err = d.addRecords(b.items); err != nil {
		return cmdutil.Explain(err, cmdutil.Endpoints(c))
	}
	d.listed = slices.Sorted(slices.Values(b.names()))
	b.warning = "Threads include all their agents, such as subgraphs, runs and events. " + b.warning
	b.change = func(ctx context.Context, item batchItem) error {
		for { // ends with ctx
			if err := d.delete(ctx, item); !errors.Is(err, hawser.ErrConflict) {
				return err
			}
		}
	}
	if c.Bool(flagPurge) {
		// The retention policies of a prefix need the role read for all its agents.
		if _, err := conn.Retention(c.Context, c.String(cmdutil.FlagPrefix)); err != nil {
			cmdutil.Notef(env.Stderr, "hawser: %s\n", unreadableNotice)
		}
		if err := d.announceForks(&b); err != nil {
			return cmdutil.Explain(err, cmdutil.Endpoints(c))
		}
		b.reviews = append(b.reviews, d.review, d.reviewLostTags)
		b.mayCoverSender = func(u hawser.Unstarted) bool { // a purged agent has no tags
			return thread.IsBelow(u.Sender, c.String(cmdutil.FlagPrefix)) && d.search.MayBeOfPerson(u.Tags)
		}
		b.selects = func(u hawser.Unstarted) bool {
			return thread.IsBelow(u.Agent.Name, c.String(cmdutil.FlagPrefix)) && len(codec.Without(tags, u.Tags)) == 0
		}
		err = executePurge(env, c, conn, call, b)
	} else {
		err = executeDelete(env, c, conn, call, b)
	}
	if err != nil || c.Bool(cmdutil.FlagDryRun) {
		return err
	}
	return d.checkNoneLeft(b.verb)
}

func (d tagDeletion) findRecords() (thread.Findings, error) {
	return d.search.Find(d.c.Context, d.c.String(cmdutil.FlagPrefix), d.c.Bool(flagPurge))
}

// addRecords adds the server's records that only their metadata selects, and keeps one item per thread.
func (d tagDeletion) addRecords(items []batchItem) ([]batchItem, error) {
	found, err := d.findRecords()
	index := map[string]int{}
	for i, item := range items {
		index[item.Agent] = i
	}
	for _, m := range found.Matches {
		item := itemOf(m)
		if m.Live == nil && m.Deleted.Recreated {
			item.LeftOut = errUntagged.Error()
		}
		if i, isListed := index[m.Name]; !isListed {
			items = append(items, item)
		} else if items[i].LeftOut == errUntagged.Error() { // the newer agent has the value, though not the tag
			items[i] = item
		}
	}
	return onePerThread(items), err
}

// review adds the data to b.left that a purge cannot attribute to a person.
func (d tagDeletion) review(b *batch) error {
	left := &b.left
	found, err := d.findRecords()
	if err != nil {
		return err
	}
	store, err := thread.StoreAgents(d.c.Context, d.conn)
	if err != nil {
		return err
	}
	unattributed, isComplete, err := d.search.Unattributed(d.c.Context, d.c.String(cmdutil.FlagPrefix), found, activity.ConversationOf)
	if err != nil {
		return err
	}
	if !isComplete {
		left.Unchecked = append(left.Unchecked, thread.UncheckedTrash)
	}
	left.Unread, left.Unattributed = found.Unread, append(unattributed, store...)
	slices.SortStableFunc(left.Unattributed, func(a, b string) int { return d.countValues(b) - d.countValues(a) })
	if thread.IsBelow(layout.Threads, d.c.String(cmdutil.FlagPrefix)) {
		if left.Orphans, err = thread.Orphans(d.c.Context, d.conn); err != nil {
			return err
		}
	}
	return nil
}

// reviewLostTags adds the agents to b.left that the tags no longer select because of a rollback.
func (d tagDeletion) reviewLostTags(b *batch) error {
	names, err := d.search.LostTags(d.c.Context, d.c.String(cmdutil.FlagPrefix))
	if d.c.Bool(cmdutil.FlagDryRun) {
		names = slices.DeleteFunc(names, b.purges(d.c))
	}
	b.left.LostTag = names
	return err
}

// countValues counts the tags whose value occurs in a name, as a person's id does in a store's namespace.
func (d tagDeletion) countValues(name string) (n int) {
	for _, tag := range d.search.Tags {
		if strings.Contains(name, tag[strings.Index(tag, "=")+1:]) {
			n++
		}
	}
	return n
}

// delete deletes one agent with its thread if the agent still has the tags. Even --force deletes only the
// version whose tags were checked, so the caller retries after a conflict.
func (d tagDeletion) delete(ctx context.Context, item batchItem) error {
	agent := d.conn.Agent(item.Agent)
	head, owner, err := d.taggedHead(ctx, agent)
	switch {
	case err != nil || head == 0 && !d.c.Bool(flagPurge):
		return err
	case d.c.Bool(cmdutil.FlagForce):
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
	deleteThread := thread.Delete
	if t, ok := threadOfTagged(item.Agent); ok {
		deleteThread = thread.DeleteWhole
		if head == 0 { // a new thread of another person may have the id of a deleted part
			if _, _, err := d.taggedHead(ctx, d.conn.Agent(t.Root())); err != nil && !errors.Is(err, hawser.ErrPermissionDenied) {
				return err
			}
		}
		if d.c.Bool(flagPurge) { // the forks are first, because only the thread links them to the person
			if err := d.purgeForks(ctx, item.Agent); err != nil {
				return err
			}
		}
	}
	return deleteThread(ctx, d.conn, item.Agent, cond, d.c.Bool(flagPurge), func() error {
		if head == 0 { // thread.Delete may undelete a thread to find its subgraphs
			if head, _, err = d.taggedHead(ctx, agent); err != nil {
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
func (d tagDeletion) taggedHead(ctx context.Context, agent *client.Agent) (head uint64, owner string, err error) {
	now, err := agent.Show(ctx)
	switch {
	case errors.Is(err, hawser.ErrNotFound):
		return 0, "", nil
	case now.Version == nil:
		return 0, now.Owner, err
	}
	if isMatch, err := d.search.Matches(ctx, now); err != nil || !isMatch {
		return 0, "", cmp.Or(err, error(errUntagged))
	}
	return now.Version.Number, now.Owner, nil
}

// checkNoneLeft repeats the query, because programs may have tagged or reordered agents since the
// first page was read.
func (d tagDeletion) checkNoneLeft(verb string) error {
	c := d.c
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
	found, err := d.findRecords()
	if err != nil {
		return left(hawser.AgentID{}, err)
	}
	if len(found.Matches) > 0 {
		return left(hawser.AgentID{Namespace: c.String(cmdutil.FlagNamespace), Name: found.Matches[0].Name}, nil)
	}
	return nil
}
