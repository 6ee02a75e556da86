// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"context"
	"fmt"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
)

// Answer answers a question in the inbox of an agent that no process runs, such as an agent that
// represents a person. It saves the agent's state again, together with the answer. The error
// matches hawser.ErrBusy if the agent has an owner, and hawser.ErrNotFound if the question does not
// exist.
func Answer(ctx context.Context, c *client.Client, name string, number uint64, payload []byte) error {
	a := c.Agent(name)
	info, err := a.Show(ctx)
	if err != nil {
		return err
	}
	restore, save := a.Restore, a.Save
	if info.Fenced {
		own, err := a.Claim(ctx, client.NoWait())
		if err != nil {
			return err
		}
		defer func() { _ = own.Release(context.WithoutCancel(ctx)) }() // otherwise the claim expires with its lease
		restore, save = own.Restore, own.Save
	}
	cp, err := restore(ctx, client.WithoutMessages())
	if err != nil {
		return err
	}
	for m, err := range a.Messages(ctx) {
		if err != nil {
			return err
		}
		if m.Number != number || m.Labels[hawser.LabelAnswerTo] == "" {
			continue
		}
		_, err := save(ctx, cp.State, client.Consume(number), client.Answer(m, payload),
			client.Labels(cp.Version.Labels), client.ContentType(cp.Version.ContentType), client.Schema(cp.Version.Schema))
		return err
	}
	return &hawser.Error{Code: hawser.CodeNotFound, Op: "answer", Key: name, Msg: fmt.Sprintf("message %d is not there any more, or is no question", number)}
}
