// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package thread

import (
	"context"
	"errors"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/layout"
)

// restoredMessage makes the server's worker compare a thread's record with its runs and checkpoints.
const restoredMessage = `{"restored": true}`

// Wake notifies the server or Mastra's adapter that an operator has changed agents of its threads. It ignores other
// names. It reports no error, because the change has succeeded, and a thread's next run has the same effect.
func Wake(ctx context.Context, c *client.Client, names ...string) {
	isWoken := map[layout.Thread]bool{}
	for _, name := range names {
		markForMastra(ctx, c, name)
		t, ok := layout.Of(name)
		if !ok || t.Kind != layout.Server || isWoken[t] {
			continue
		}
		isWoken[t] = true
		if work, _ := show(ctx, c.Agent(t.Work())); work.Version != nil {
			_, _ = c.Send(ctx, t.Work(), []byte(restoredMessage))
		}
	}
}

// markForMastra asks the adapter to index a thread again, because the index may lack the returned messages.
func markForMastra(ctx context.Context, c *client.Client, name string) {
	mark, ok := layout.MastraRecheckOf(name)
	if !ok {
		return
	}
	if info, _ := show(ctx, c.Agent(name)); info.Version != nil && info.Version.Labels[layout.KindLabel] == "mastra" {
		_, _ = c.Agent(mark).Save(ctx, []byte("{}"), client.ContentType(layout.JSONType), client.Overwrite())
	}
}

// TagOptions returns the options that give a save these tags and this order. Order 0 is the default.
func TagOptions(tags []string, order uint64) []client.SaveOption {
	if order == 0 {
		return []client.SaveOption{client.Tags(tags...)}
	}
	return []client.SaveOption{client.Tags(tags...), client.Order(order)}
}

// restoreTags gives an agent the tags and the order of its version number, if it has that version's state.
func restoreTags(ctx context.Context, a *client.Agent, number uint64) error {
	old, err := a.Restore(ctx, client.AtVersion(number))
	if errors.Is(err, hawser.ErrVersionGone) { // retention keeps only the newest version of some records
		return nil
	}
	if err != nil {
		return err
	}
	info, err := a.Show(ctx)
	if err != nil {
		return err
	}
	head, v := info.Version, old.Version
	if head == nil || head.SHA256 != v.SHA256 || slices.Equal(head.Tags, v.Tags) && head.Order == v.Order {
		return nil
	}
	options := append(TagOptions(v.Tags, v.Order), client.ExpectVersion(head.Number), client.ContentType(v.ContentType), client.Schema(v.Schema))
	if _, err = a.Save(ctx, old.State, options...); errors.Is(err, hawser.ErrConflict) { // each save of the server sets the tags
		return nil
	}
	return err
}
