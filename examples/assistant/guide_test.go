// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/openai/openai-go/v3"
	"github.com/openai/openai-go/v3/option"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
)

type payFunc func(ctx context.Context, arguments, key string) (string, error)

func guideSample(ctx context.Context, c *client.Client, llm openai.Client, model string, tools []openai.ChatCompletionToolUnionParam, pay payFunc) error {
	type history = []openai.ChatCompletionMessageParamUnion
	type request struct{ ID, Text string } // the sender chooses a unique ID

	return agent.Serve(ctx, c, agent.Service[history]{Prefix: "chat"}, func(ctx context.Context, t *agent.Turn[history]) error {
		m, err := t.Message(ctx)
		if err != nil {
			return err
		}
		req, err := client.DecodeJSON[request](m.Payload)
		if err != nil {
			return err
		}
		*t.State = append(*t.State, openai.UserMessage(req.Text))
		for round := range 8 {
			id := fmt.Sprint(req.ID, "/", round)
			ask := func(ctx context.Context, _ string) (*openai.ChatCompletion, error) {
				return llm.Chat.Completions.New(ctx, openai.ChatCompletionNewParams{Model: model, Messages: *t.State, Tools: tools})
			}
			resp, err := client.EffectJSON(ctx, t, id, hawser.OnUnknownRetry, ask)
			if err != nil {
				return err
			}
			reply := resp.Choices[0].Message
			*t.State = append(*t.State, reply.ToParam())
			if len(reply.ToolCalls) == 0 {
				return t.Stream(ctx, reply.Content)
			}
			for i, call := range reply.ToolCalls {
				runTool := func(ctx context.Context, key string) (string, error) {
					return pay(ctx, call.Function.Arguments, key) // every attempt gets the same idempotency key
				}
				result, err := client.EffectJSON(ctx, t, fmt.Sprint(id, "/", i), hawser.OnUnknownRetry, runTool)
				if err != nil {
					return err
				}
				*t.State = append(*t.State, openai.ToolMessage(result, call.ID))
			}
		}
		return t.Stream(ctx, "Sorry, I cannot complete this request.")
	})
}

// Claim: the Go guide shows the body of guideSample. Its fence is "golang", because the guide's "go"
// samples are compiled in the root module, which lacks the SDK.
func TestGuide_ShowsTheSample(t *testing.T) {
	guide, err := os.ReadFile("../../docs/go.md")
	check(t, err)
	source, err := os.ReadFile("guide_test.go")
	check(t, err)
	_, sample, _ := strings.Cut(string(guide), "```golang\n")
	sample, _, _ = strings.Cut(sample, "```")
	if !strings.Contains(strings.ReplaceAll(string(source), "\n\t", "\n"), "payFunc) error {\n"+sample+"}\n") {
		t.Error("the loop in docs/go.md differs from guideSample")
	}
}

// Claim: the guide's loop pays once, although its step fails after the payment and is repeated.
func testGuide(t *testing.T, c *client.Client) {
	t.Helper()
	var calls, payments atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		switch calls.Add(1) {
		case 1:
			io.WriteString(w, `{"choices":[{"message":{"tool_calls":[{"id":"1","type":"function","function":{"name":"pay","arguments":"{}"}}]}}]}`)
		case 2:
			w.WriteHeader(http.StatusServiceUnavailable)
		default:
			io.WriteString(w, `{"choices":[{"message":{"content":"Paid."}}]}`)
		}
	}))
	defer server.Close()
	llm := openai.NewClient(option.WithBaseURL(server.URL), option.WithAPIKey("test"), option.WithMaxRetries(0))
	pay := func(context.Context, string, string) (string, error) { return fmt.Sprint(payments.Add(1)), nil }
	var serving sync.WaitGroup
	t.Cleanup(serving.Wait)
	serving.Go(func() { guideSample(t.Context(), c, llm, "scripted", nil, pay) })
	w := &world{t: t, client: c, customer: c.Agent("chat/ada")}
	w.send(request{"first", "Pay"})
	w.readUntil("Paid.")
	if got := payments.Load(); got != 1 {
		t.Errorf("got %d payments, want 1", got)
	}
}
