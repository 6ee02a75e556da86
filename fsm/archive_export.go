// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"context"

	"github.com/hawserdb/hawser/fsm/cut"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/snapshot"
)

// ExportWork yields the work items of the agents selected as in [history.View.Export]: their
// messages and effects and, if the prefix is empty, also sessions, transactions and cuts. It stops
// at the first error from yield and returns it. yield must not retain or modify the items.
func ExportWork(ctx context.Context, c cut.Cuts, namespace, prefix string, yield func(snapshot.Item) error) error {
	if c.State.Importing {
		return table.ErrImporting()
	}
	s, err := table.Select(namespace, prefix)
	if err != nil {
		return err
	}
	emit := func(item snapshot.Item) error {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		return yield(item)
	}
	if err := c.Inboxes.Export(s, emit); err != nil {
		return err
	}
	if err := c.Journals.Export(s, emit); err != nil || s.Below != "" {
		return err
	}
	if err := c.Txns.Export(namespace, emit); err != nil {
		return err
	}
	return c.Export(namespace, emit)
}
