// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package eino_test

import (
	"context"
	"reflect"
	"testing"

	"github.com/cloudwego/eino/schema"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/hawsertest"
)

// Claim: Eino's messages return unchanged from a state and from an effect.
func TestMessages_AreStored(t *testing.T) {
	ctx, a := t.Context(), hawsertest.Start(t).Agent("chat")
	reply := schema.AssistantMessage("", []schema.ToolCall{{
		Index: new(0), ID: "t1", Type: "function", Function: schema.FunctionCall{Name: "refund", Arguments: `{"order":17}`},
	}})
	reply.ResponseMeta = &schema.ResponseMeta{FinishReason: "tool_calls", Usage: &schema.TokenUsage{TotalTokens: 9}}
	reply.Extra = map[string]any{"signature": "c2ln", "cost": 0.5}
	request := schema.UserMessage("")
	request.UserInputMultiContent = []schema.MessageInputPart{
		{Type: schema.ChatMessagePartTypeText, Text: "Refund this."},
		{Type: schema.ChatMessagePartTypeImageURL, Image: &schema.MessageInputImage{URL: new("https://shop.test/17.png")}},
	}
	want := []*schema.Message{schema.SystemMessage("Be brief."), request, reply, schema.ToolMessage("Refunded.", "t1")}
	check := func(got []*schema.Message, err error) {
		t.Helper()
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("got %v and %v, want %v", got, err, want)
		}
	}
	if _, err := client.SaveJSON(ctx, a, want); err != nil {
		t.Fatal(err)
	}
	check(client.RestoreJSON[[]*schema.Message](ctx, a))
	check(client.EffectJSON(ctx, a, "1", hawser.OnUnknownRetry, func(context.Context, string) ([]*schema.Message, error) { return want, nil }))
}
