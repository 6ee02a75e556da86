// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"path"
	"slices"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
)

// chat sends a request, and returns when its turn has been saved. After each change of the answer, it
// calls show with the whole answer so far.
func chat(ctx context.Context, c *client.Client, name, id, text string, show func(answer string)) error {
	type message struct{ ID, Text string }
	type chunk struct{ step, text string }
	if hawser.CheckEffectID(id) != nil || len(id) > 100 { // the step's rejection could not name this request
		return errors.New("a request needs a short, unique ID")
	}
	if _, err := client.SendJSON(ctx, c, name, message{id, text}, client.CreateRecipient("user="+path.Base(name))); err != nil {
		return err
	}
	var chunks []chunk
	hasBegun := false
	for event, err := range c.Agent(name).FollowStream(ctx) {
		if err != nil {
			return err
		}
		part, _ := client.DecodeJSON[message](event.Value) // only a chunk has a value
		switch {
		case part.ID == id:
			hasBegun = true
			chunks = append(chunks, chunk{event.Step, part.Text})
		case hasBegun && event.Type == hawser.StreamReset: // a step or an effect is repeated
			chunks = slices.DeleteFunc(chunks, func(c chunk) bool { return c.step == event.Step })
		case hasBegun && event.Type == hawser.StreamCommit && event.Version != 0: // an effect's commit has no version
			return nil
		default:
			continue
		}
		var answer strings.Builder
		for _, c := range chunks {
			answer.WriteString(c.text)
		}
		show(answer.String())
	}
	return errors.Join(errors.New("the stream has ended without an answer"), ctx.Err())
}
