// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/json"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
)

const (
	hubName = prefix + "/hub"
	// perSender is the number of messages that each sender sends in its one step.
	perSender = 5
)

// tally is the state of the hub. A sender's state holds its number in Total.
type tally struct {
	Count int `json:"count"`
	// Total is the sum of the senders' numbers in all messages.
	Total int `json:"total"`
	// Misplaced counts the messages that were not the next one of a sender.
	Misplaced int `json:"misplaced"`
}

// finding is a message to the hub.
type finding struct {
	Sender   int `json:"sender"`
	Position int `json:"position"`
}

// hubStep is the step of the senders, whose timers are due, and of the hub, which takes one message.
func (w *worker) hubStep(ctx context.Context, t *agent.Turn[tally]) error {
	w.steps.Add(1)
	if t.Woke() {
		for _, payload := range findingsOf(t.State.Total) {
			t.Send(hubName, payload)
		}
		return nil
	}
	m, err := t.Message(ctx)
	if err != nil {
		return err
	}
	f := must(client.DecodeJSON[finding](m.Payload))
	if f.Position != t.State.Count%perSender {
		t.State.Misplaced++
	}
	t.State.Count++
	t.State.Total += f.Sender
	return nil
}

func findingsOf(sender int) (payloads [][]byte) {
	for position := range perSender {
		payloads = append(payloads, must(json.Marshal(finding{sender, position})))
	}
	return payloads
}

// fillHub creates the hub, and sends it the given number of messages.
func fillHub(ctx context.Context, c *client.Client, numbers []int) {
	must(client.SaveJSON(ctx, c.Agent(hubName), tally{}))
	var sends []client.SaveOption
	for _, payload := range findingsOf(0) {
		sends = append(sends, client.Emit(hubName, payload))
	}
	filler := c.Agent(prefix + "/filler")
	for range numbers[0] / perSender {
		must(filler.Save(ctx, []byte("{}"), sends...))
	}
}

// createSenders creates the given number of agents that are due. Their numbers begin at 1.
func createSenders(ctx context.Context, c *client.Client, numbers []int) {
	forEach(ctx, numbers[0], func(i int) error {
		_, err := client.SaveJSON(ctx, c.Agent(nameOf(i)), tally{Total: i + 1}, client.WakeAt(prefix, time.Now()))
		return err
	})
}
