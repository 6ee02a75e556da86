// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agentcmd

import (
	"context"
	"fmt"
	"slices"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/thread"
)

// forksOf returns the forks of a selected agent's thread, except those that the tags select too.
func (d tagDeletion) forksOf(ctx context.Context, name string) ([]thread.Member, error) {
	if _, ok := threadOfTagged(name); !ok {
		return nil, nil
	}
	forks, err := thread.Forks(ctx, d.conn, name)
	return slices.DeleteFunc(forks, func(fork thread.Member) bool {
		_, isListed := slices.BinarySearch(d.listed, fork.Name)
		return isListed
	}), err
}

// announceForks adds the forks of the selected threads to the confirmation and to the report. It skips a
// thread whose fork must stay, because only the thread links that fork to the person.
func (d tagDeletion) announceForks(b *batch) error {
	for i, item := range b.items {
		if item.LeftOut != "" {
			continue
		}
		forks, err := d.forksOf(d.c.Context, item.Agent)
		if err != nil {
			return err
		}
		for _, fork := range forks {
			d.forkHeads[fork.Name] = itemOf(fork).head
		}
		if err := d.checkForks(forks); err != nil {
			b.items[i].LeftOut = err.Error()
		} else {
			b.left.PurgedForks = append(b.left.PurgedForks, thread.Names(forks)...)
		}
	}
	slices.Sort(b.left.PurgedForks)
	if forks := b.left.PurgedForks; len(forks) > 0 {
		b.warning = fmt.Sprintf("It includes the forks %s. %s", cmdutil.Escape(thread.List(forks)), b.warning)
	}
	return nil
}

// purgeForks purges the forks of a selected agent's thread, with their subgraphs.
func (d tagDeletion) purgeForks(ctx context.Context, name string) error {
	forks, err := d.forksOf(ctx, name)
	if err != nil {
		return err
	}
	if err := d.checkForks(forks); err != nil {
		return err
	}
	for _, fork := range forks {
		var cond thread.Condition
		options := []client.DeleteOption{client.Purge()}
		if head := itemOf(fork).head; head != 0 && !d.c.Bool(cmdutil.FlagForce) {
			cond.Expect, options = &head, append(options, client.ExpectVersion(head))
		}
		purge := func() error { return d.conn.Agent(fork.Name).Delete(ctx, options...) }
		if err := thread.Delete(ctx, d.conn, fork.Name, cond, true, purge); err != nil {
			return fmt.Errorf("purge the fork %s: %w", fork.Name, err)
		}
	}
	return nil
}

// checkForks applies the rules of the selected agents to forks: a purge of an agent in use needs --force.
func (d tagDeletion) checkForks(forks []thread.Member) error {
	for _, fork := range thread.Live(forks) {
		switch {
		case d.c.Bool(cmdutil.FlagForce):
		case fork.Live.Owner != "":
			return fmt.Errorf("its fork %s is %w", fork.Name, ownedBy(fork.Live.Owner))
		case fork.Live.Version.Number != d.forkHeads[fork.Name]:
			return fmt.Errorf("its fork %s was %w", fork.Name, errSavedAfterListing)
		}
	}
	return nil
}
