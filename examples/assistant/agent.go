// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/openai/openai-go/v3"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
)

const (
	instructions = "You work for a shop. Look up an order before you refund it. Answer briefly."
	apology      = "Sorry, I cannot complete this request."
	maxRounds    = 8         // model calls per request
	manager      = "manager" // no process runs this agent, so the console lists its questions
)

// conversation is the state of one customer's agent.
type conversation struct {
	Messages []openai.ChatCompletionMessageParamUnion `json:"messages"`
}

// request is a customer's message. The sender chooses a unique ID.
type request struct {
	ID   string `json:"id"`
	Text string `json:"text"`
}

type turn = agent.Turn[conversation]

type assistant struct {
	llm   openai.Client
	model string
	tools *toolbox
}

// step answers one request. After a crash or an error, it runs again from the top: finished effects
// return their recorded results, and answered questions return their answers.
func (a *assistant) step(ctx context.Context, t *turn) error {
	m, err := t.Message(ctx)
	if err != nil {
		return err
	}
	req, err := client.DecodeJSON[request](m.Payload)
	if err != nil || hawser.CheckEffectID(req.ID) != nil || len(req.ID) > 100 {
		// An error would retry this message, and block the later ones.
		return t.Stream(ctx, `A request needs a short "id" and a "text".`)
	}
	t.State.Messages = append(t.State.Messages, openai.UserMessage(req.Text))
	for round := range maxRounds {
		id := fmt.Sprintf("%s/%d", req.ID, round)
		reply, err := a.callModel(ctx, t, id)
		if errors.Is(err, hawser.ErrEffectFailed) || errors.Is(err, hawser.ErrRequestMismatch) {
			slog.Default().Warn("cannot answer a request", "request", req.ID, "error", err)
			break
		}
		if err != nil {
			return err
		}
		t.State.Messages = append(t.State.Messages, reply.ToParam())
		if len(reply.ToolCalls) == 0 {
			return nil
		}
		for i, call := range reply.ToolCalls { // models repeat call.ID, so use the position
			result, err := a.callTool(ctx, t, fmt.Sprintf("%s/tool-%d", id, i), call.Function.Name, call.Function.Arguments)
			if err != nil {
				return err
			}
			t.State.Messages = append(t.State.Messages, openai.ToolMessage(result, call.ID))
		}
	}
	t.State.Messages = append(t.State.Messages, openai.AssistantMessage(apology))
	return t.Stream(ctx, apology)
}

// callModel streams the model's next message. If the call is interrupted, Hawser withdraws its text.
func (a *assistant) callModel(ctx context.Context, t *turn, id string) (none openai.ChatCompletionMessage, err error) {
	input, err := json.Marshal(t.State.Messages[len(t.State.Messages)-1]) // detects a reused id
	if err != nil {
		return none, err
	}
	messages := slices.Insert(slices.Clone(t.State.Messages), 0, openai.SystemMessage(instructions))
	return client.EffectJSON(ctx, t, id, hawser.OnUnknownRetry, func(ctx context.Context, _ string) (openai.ChatCompletionMessage, error) {
		stream := a.llm.Chat.Completions.NewStreaming(ctx, openai.ChatCompletionNewParams{Model: a.model, Messages: messages, Tools: a.tools.params})
		defer func() { _ = stream.Close() }()
		var all openai.ChatCompletionAccumulator
		for stream.Next() {
			chunk := stream.Current()
			chunk.ID = id // some servers vary the id, and AddChunk would skip those chunks
			all.AddChunk(chunk)
			if len(chunk.Choices) > 0 && chunk.Choices[0].Delta.Content != "" {
				if err := t.Stream(ctx, chunk.Choices[0].Delta.Content); err != nil { // the effect's ctx
					return none, err
				}
			}
		}
		switch err := stream.Err(); {
		case err != nil && ctx.Err() == nil && !agent.IsTransient(err): // such as a wrong API key
			return none, client.NotDone(errors.Join(hawser.ErrEffectFailed, err))
		case err != nil:
			return none, err
		case len(all.Choices) == 0 || all.Choices[0].FinishReason == "":
			return none, errors.New("the model's stream ended early")
		}
		return all.Choices[0].Message, nil
	}, client.EffectInput(input))
}

// callTool returns a tool's result. The model's mistakes are results too, so that it can correct them.
func (a *assistant) callTool(ctx context.Context, t *turn, id, name, arguments string) (string, error) {
	tool, ok := a.tools.byName[name]
	var args map[string]json.RawMessage
	if !ok || json.Unmarshal([]byte(arguments), &args) != nil {
		return "The tool does not exist, or its arguments are not a JSON object.", nil //nolint:nilerr // the model gets the error
	}
	if !tool.isReadOnly {
		answer, err := client.AskJSON[string](ctx, t, manager, map[string]any{"approve": name, "with": args})
		if err != nil {
			return "", err
		}
		if !strings.EqualFold(strings.TrimSpace(answer), "yes") {
			return "The manager declined: " + answer, nil
		}
	}
	policy := hawser.OnUnknownAsk // after a crash within the call, a person records its outcome
	if tool.isReadOnly || tool.takesKey {
		policy = hawser.OnUnknownRetry
	}
	result, err := client.EffectJSON(ctx, t, id, policy, func(ctx context.Context, key string) (string, error) {
		return a.tools.call(ctx, name, args, key)
	}, client.EffectDescription(name), client.EffectInput([]byte(name+arguments)))
	if errors.Is(err, hawser.ErrEffectFailed) {
		return "The tool call failed.", nil
	}
	return result, err
}
