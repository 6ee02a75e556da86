// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"context"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/app/unowned"
)

// keptWithdrawn is the number of messages for which a withdrawn question outlasts a person's answers, so
// that a late answer can still be told why it fails.
const keptWithdrawn = 1000

// Answer answers a question in the inbox of an agent that no process runs, such as an agent that
// represents a person. It saves the agent's state again, together with the answer. The answer has the label
// hawser.LabelManualAnswer. The save also consumes withdrawn questions that are over 1,000 messages older,
// which would otherwise fill the inbox.
//
// The error matches hawser.ErrBusy if the agent has an owner, hawser.ErrNotFound if the question does not
// exist, and hawser.ErrRefused if it was withdrawn.
func Answer(ctx context.Context, c *client.Client, name string, number uint64, payload []byte) error {
	a := c.Agent(name)
	return unowned.Edit(ctx, a, func(cp client.Checkpoint, save unowned.Save) error {
		consumed := []uint64{number}
		for m, err := range a.Messages(ctx) {
			if err != nil {
				return err
			}
			if m.Withdrawn() != "" && m.Number+keptWithdrawn < number && len(consumed) < hawser.MaxConsumed {
				consumed = append(consumed, m.Number)
			}
			asker := m.Labels[hawser.LabelAnswerTo]
			if m.Number != number || asker == "" {
				continue
			}
			if why := m.Withdrawn(); why != "" { // the cluster refuses a question that is withdrawn after this read
				return hawser.Errorf(hawser.CodeRefused, "answer", name, "the question of %q was withdrawn, because %s; the answer was not sent", asker, why)
			}
			_, err := save(ctx, cp.State, client.Consume(consumed...), client.Answer(m, payload, client.Label(hawser.LabelManualAnswer, "true")),
				client.Labels(cp.Version.Labels), client.ContentType(cp.Version.ContentType), client.Schema(cp.Version.Schema))
			return err
		}
		return hawser.Errorf(hawser.CodeNotFound, "answer", name, "message %d is not in the inbox or is not a question", number)
	})
}
