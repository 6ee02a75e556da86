// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package archiveview

import (
	"cmp"
	"context"
	"iter"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/snapshot"
)

// Messages lists the pending messages of an agent, oldest first.
func (v View) Messages(ctx context.Context, id hawser.AgentID) iter.Seq2[hawser.Message, error] {
	return sequence(func(emit func(hawser.Message, error) error) error {
		if err := cmp.Or(v.checkWork("messages"), v.checkAgent(id)); err != nil {
			return err
		}
		return v.eachWork(ctx, func(found snapshot.Located) error {
			if m, ok := found.Item.(*snapshot.Message); ok && m.Agent == id {
				return emit(m.Message, nil)
			}
			return nil
		})
	})
}
