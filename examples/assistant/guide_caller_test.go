// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"crypto/rand"
	"errors"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
)

func chat(ctx context.Context, c *client.Client, name, text string) (string, error) {
	type message struct{ ID, Text string }
	id := rand.Text()
	if _, err := client.SendJSON(ctx, c, name, message{id, text}, client.CreateRecipient()); err != nil {
		return "", err
	}
	answer := ""
	for event, err := range c.Agent(name).FollowStream(ctx) {
		if err != nil {
			return "", err
		}
		part, _ := client.DecodeJSON[message](event.Value) // only a chunk has a value
		switch {
		case part.ID == id:
			answer += part.Text
		case event.Type == hawser.StreamReset: // the step is repeated
			answer = ""
		case event.Type == hawser.StreamCommit && answer != "":
			return answer, nil
		}
	}
	return "", errors.Join(errors.New("the stream has ended without an answer"), ctx.Err())
}
