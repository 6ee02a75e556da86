// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"encoding/json"
	"slices"

	"github.com/hawserdb/hawser/client"
)

// conversation is the state of one customer's agent.
type conversation struct {
	// Messages is raw JSON, because the SDK's types drop a provider's signatures and reasoning.
	Messages []json.RawMessage `json:"messages"`
}

// add appends a message of the SDK, or a decoded one.
func (c *conversation) add(message any) { c.Messages = append(c.Messages, encode(message)) }

// removeNewestRequest removes the customer's last message, and the messages after it.
func (c *conversation) removeNewestRequest() {
	for i, message := range slices.Backward(c.Messages) {
		if startsRequest(message) {
			c.Messages = c.Messages[:i]
			return
		}
	}
}

// withoutOldestRequest returns the messages from the second request on, or nil if there is only one
// request. A provider rejects a tool's result without its call, so requests leave as a whole.
func withoutOldestRequest(messages []json.RawMessage) []json.RawMessage {
	next := slices.IndexFunc(messages[1:], startsRequest)
	if next < 0 {
		return nil
	}
	return messages[1+next:]
}

func startsRequest(message json.RawMessage) bool {
	head, err := client.DecodeJSON[struct{ Role string }](message)
	return err == nil && head.Role == "user"
}

func encode(message any) json.RawMessage {
	data, _ := json.Marshal(message) //nolint:errchkjson // text and decoded JSON always encode
	return data
}
