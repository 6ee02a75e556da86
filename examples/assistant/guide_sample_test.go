// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

//nolint:errchkjson // the guide shows this code, so its lines have no remarks for the linter
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"strings"

	"github.com/openai/openai-go/v3"
	"github.com/openai/openai-go/v3/option"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
)

func guideSample(ctx context.Context, c *client.Client, llm openai.Client, model string, tools []openai.ChatCompletionToolUnionParam, runTool toolFunc) error {
	type history = []json.RawMessage       // the SDK's types would drop signatures and reasoning
	type message struct{ ID, Text string } // a request, or a part of its answer

	raw := func(m openai.ChatCompletionMessageParamUnion) json.RawMessage {
		data, _ := json.Marshal(m) // a text always encodes
		return data
	}
	isRequest := func(m json.RawMessage) bool {
		head, err := client.DecodeJSON[struct{ Role string }](m)
		return err == nil && head.Role == "user"
	}
	isBroken := func(call openai.ChatCompletionMessageToolCallUnion) bool {
		return !json.Valid([]byte(call.Function.Arguments))
	}

	// ask calls the model. After a refusal, it returns a response without choices.
	ask := func(ctx context.Context, h *history) (*openai.ChatCompletion, error) {
		params := openai.ChatCompletionNewParams{Model: model, Tools: tools}
		for messages := *h; ; {
			var last *http.Response // the SDK's errors lack the status for some servers
			resp, err := llm.Chat.Completions.New(ctx, params, option.WithJSONSet("messages", messages), option.WithResponseInto(&last))
			if err == nil {
				*h = messages
				return resp, nil
			}
			if last == nil || last.StatusCode/100 != 4 || slices.Contains([]int{401, 403, 408, 429}, last.StatusCode) {
				return nil, err // the request stays in the inbox, and Serve retries it
			}
			body, _ := io.ReadAll(last.Body) // the SDK keeps the body in memory
			reason := string(body)
			isFull := strings.Contains(reason, "context_length_exceeded") || strings.Contains(reason, "exceed_context_size")
			second := 1 + slices.IndexFunc(messages[1:], isRequest)
			if !isFull || second == 0 {
				slog.Default().Warn("the model refuses a request", "status", last.StatusCode, "reason", reason)
				return &openai.ChatCompletion{}, nil
			}
			messages = messages[second:] // forget the oldest request
		}
	}

	// answer runs the model and its tools for one request.
	answer := func(ctx context.Context, t *agent.Turn[history], req message) (string, error) {
		*t.State = append(*t.State, raw(openai.UserMessage(req.Text)))
		var done []string
		isCut := false
		for round := range 8 {
			id := fmt.Sprint(req.ID, "/", round)
			resp, err := client.EffectJSON(ctx, t, id, hawser.OnUnknownRetry, func(ctx context.Context, _ string) (*openai.ChatCompletion, error) {
				return ask(ctx, t.State)
			})
			if err != nil {
				return "", err
			}
			if resp == nil || len(resp.Choices) == 0 {
				break
			}
			reply := resp.Choices[0].Message
			isEmpty := strings.TrimSpace(reply.Content) == "" && len(reply.ToolCalls) == 0
			if isEmpty || slices.ContainsFunc(reply.ToolCalls, isBroken) {
				slog.Default().Warn("the model's reply is unusable", "finish", resp.Choices[0].FinishReason, "refusal", reply.Refusal)
				isCut = resp.Choices[0].FinishReason == "length"
				break
			}
			*t.State = append(*t.State, json.RawMessage(reply.RawJSON()))
			if len(reply.ToolCalls) == 0 {
				return reply.Content, nil
			}
			for i, call := range reply.ToolCalls {
				result, err := client.EffectJSON(ctx, t, fmt.Sprint(id, "/", i), hawser.OnUnknownRetry, func(ctx context.Context, key string) (string, error) {
					return runTool(ctx, call.Function.Name, call.Function.Arguments, key) // every attempt gets the same idempotency key
				})
				if err != nil {
					return "", err
				}
				*t.State = append(*t.State, raw(openai.ToolMessage(result, call.ID)))
				done = append(done, result)
			}
		}
		text := "Sorry, I cannot complete this request."
		if len(done) > 0 {
			text += " Already done: " + strings.Join(done, " ")
		}
		if len(done) > 0 || isCut {
			*t.State = append(*t.State, raw(openai.AssistantMessage(text)))
		} else {
			*t.State = (*t.State)[:len(*t.State)-1] // forget the request
		}
		return text, nil
	}

	return agent.Serve(ctx, c, agent.Service[history]{Prefix: "chat"}, func(ctx context.Context, t *agent.Turn[history]) error {
		m, err := t.Message(ctx)
		if err != nil {
			return err
		}
		req, err := client.DecodeJSON[message](m.Payload)
		if err != nil || hawser.CheckEffectID(req.ID) != nil || len(req.ID) > 100 {
			return t.Stream(ctx, message{Text: "A request needs a short, unique ID."}) // an error would block the inbox
		}
		text, err := answer(ctx, t, req)
		if err != nil {
			return err
		}
		for part := range slices.Chunk([]rune(text), 8000) { // a streamed value has at most 64 KiB
			if err := t.Stream(ctx, message{req.ID, string(part)}); err != nil {
				return err
			}
		}
		return nil
	})
}
