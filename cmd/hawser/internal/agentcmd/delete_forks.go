// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agentcmd

import (
	"context"
	"fmt"
	"slices"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/thread"
)

// forksOf returns the forks of a selected agent's thread, except those that the tags select too.
func (d tagDeletion) forksOf(ctx context.Context, name string) ([]string, error) {
	if _, ok := threadOfTagged(name); !ok {
		return nil, nil
	}
	forks, err := thread.Forks(ctx, d.conn, name)
	return slices.DeleteFunc(forks, func(fork string) bool {
		_, isListed := slices.BinarySearch(d.listed, fork)
		return isListed
	}), err
}

// announceForks adds the forks of the selected threads to the confirmation and to the report.
func (d tagDeletion) announceForks(b *batch) error {
	for _, name := range d.listed {
		forks, err := d.forksOf(d.c.Context, name)
		if err != nil {
			return err
		}
		b.left.PurgedForks = append(b.left.PurgedForks, forks...)
	}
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
	for _, fork := range forks {
		purge := func() error { return d.conn.Agent(fork).Delete(ctx, client.Purge()) }
		if err := thread.Delete(ctx, d.conn, fork, thread.Condition{}, true, purge); err != nil {
			return fmt.Errorf("purge the fork %s: %w", fork, err)
		}
	}
	return nil
}
