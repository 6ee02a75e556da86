// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package sdktest

import (
	"context"
	"encoding/json"
	"errors"
	"log"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"

	"github.com/anthropics/anthropic-sdk-go"
	anthropicoption "github.com/anthropics/anthropic-sdk-go/option"
	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/openai/openai-go/v3"
	openaioption "github.com/openai/openai-go/v3/option"
	"github.com/openai/openai-go/v3/responses"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
)

// journal records the bytes of one effect. The tests of examples/assistant use real nodes.
type journal struct{ record []byte }

func (j *journal) Effect(
	ctx context.Context, _ string, _ hawser.EffectPolicy, run func(context.Context, string) ([]byte, error), _ ...client.EffectOption,
) (_ []byte, err error) {
	if j.record == nil {
		j.record, err = run(ctx, "key")
	}
	return j.record, err
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func checkSameJSON(t *testing.T, got, want any) {
	t.Helper()
	if got, want := must(json.Marshal(got)), must(json.Marshal(want)); string(got) != string(want) {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

// survive passes value through an effect and its repetition. It checks that no exported field changes,
// that nothing is logged, and that a record in the format of encoding/json decodes too.
func survive[T any](t *testing.T, value T) (got T) {
	t.Helper()
	var logged strings.Builder
	defer log.SetOutput(log.Writer())
	log.SetOutput(&logged)
	run := func(context.Context, string) (T, error) { return value, nil }
	var j journal
	for range 2 {
		got = must(client.EffectJSON(t.Context(), &j, "id", hawser.OnUnknownRetry, run))
		checkSameJSON(t, got, value)
	}
	if logged.Len() > 0 {
		t.Errorf("got warnings:\n%s", &logged)
	}
	plain := journal{must(json.Marshal(value))}
	checkSameJSON(t, must(client.EffectJSON(t.Context(), &plain, "id", hawser.OnUnknownRetry, run)), must(client.DecodeJSON[T](plain.record)))
	return got
}

// surviveExactly is like survive, and also compares the unexported fields.
func surviveExactly[T any](t *testing.T, value T) {
	t.Helper()
	if got := survive(t, value); !reflect.DeepEqual(got, value) {
		t.Errorf("got  %+v\nwant %+v", got, value)
	}
}

// serveFile returns the URL of a server that responds with a file from testdata.
func serveFile(t *testing.T, name string) string {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(name, ".sse") {
			w.Header().Set("Content-Type", "text/event-stream")
		}
		http.ServeFile(w, r, "testdata/"+name)
	}))
	t.Cleanup(server.Close)
	return server.URL
}

func openaiWith(t *testing.T, file string) *openai.Client {
	t.Helper()
	return new(openai.NewClient(openaioption.WithBaseURL(serveFile(t, file)), openaioption.WithAPIKey("test")))
}

func anthropicWith(t *testing.T, file string) *anthropic.Client {
	t.Helper()
	return new(anthropic.NewClient(anthropicoption.WithBaseURL(serveFile(t, file)), anthropicoption.WithAPIKey("test")))
}

// Claim: a chat completion survives an effect: plain, with tool calls, and accumulated from a stream.
func TestEffect_OpenAIChat(t *testing.T) {
	completion := must(openaiWith(t, "chat.json").Chat.Completions.New(t.Context(), openai.ChatCompletionNewParams{}))
	surviveExactly(t, completion)
	surviveExactly(t, completion.Choices[0].Message)
	surviveExactly(t, completion.Choices[1].Message.ToolCalls)

	stream := openaiWith(t, "chat.sse").Chat.Completions.NewStreaming(t.Context(), openai.ChatCompletionNewParams{})
	var all openai.ChatCompletionAccumulator
	for stream.Next() {
		all.AddChunk(stream.Current())
	}
	got := survive(t, must(all.ChatCompletion, stream.Err())).Choices[0].Message
	checkSameJSON(t, got.ToParam(), all.Choices[0].Message.ToParam())
	checkSameJSON(t, got.ToolCalls[0].Function.Arguments, `{"order":17}`)
	survive(t, got.ToParam())
}

// Claim: a response of the Responses API survives an effect: whole, in parts, edited, and from a stream.
func TestEffect_OpenAIResponses(t *testing.T) {
	response := must(openaiWith(t, "response.json").Responses.New(t.Context(), responses.ResponseNewParams{}))
	surviveExactly(t, response)
	surviveExactly(t, response.Output)
	surviveExactly(t, struct{ Response responses.Response }{*response})
	response.Output = response.Output[2:]
	checkSameJSON(t, survive(t, response).Output[0].AsFunctionCall().Arguments, `{"order":17}`)

	stream := openaiWith(t, "response.sse").Responses.NewStreaming(t.Context(), responses.ResponseNewParams{})
	var events []responses.ResponseStreamEventUnion
	for stream.Next() {
		events = append(events, stream.Current())
	}
	survive(t, must(events, stream.Err()))
	surviveExactly(t, events[1].AsResponseCompleted().Response)
}

// Claim: a message with text, thinking, search results and a tool call survives an effect, also when it
// is accumulated from a stream.
func TestEffect_Anthropic(t *testing.T) {
	params := anthropic.MessageNewParams{Model: "scripted", MaxTokens: 100}
	message := must(anthropicWith(t, "message.json").Messages.New(t.Context(), params))
	surviveExactly(t, message)
	surviveExactly(t, message.Content)
	survive(t, []anthropic.MessageParam{
		anthropic.NewUserMessage(anthropic.NewTextBlock("Refund order 17.")),
		message.ToParam(),
		anthropic.NewUserMessage(anthropic.NewToolResultBlock("t1", "Refunded.", false)),
	})
	message.Content = message.Content[1:]
	checkSameJSON(t, survive(t, message).ToParam(), message.ToParam())
	betaParams := anthropic.BetaMessageNewParams{Model: "scripted", MaxTokens: 100}
	surviveExactly(t, must(anthropicWith(t, "message.json").Beta.Messages.New(t.Context(), betaParams)))

	stream := anthropicWith(t, "message.sse").Messages.NewStreaming(t.Context(), params)
	var all anthropic.Message
	for stream.Next() {
		if err := all.Accumulate(stream.Current()); err != nil {
			t.Fatal(err)
		}
	}
	got := survive(t, must(all, stream.Err()))
	checkSameJSON(t, got.RawJSON(), all.RawJSON())
	checkSameJSON(t, got.ToParam(), all.ToParam())
	checkSameJSON(t, string(got.Content[4].Input), `{"order": 17}`)
}

// Claim: the result of an MCP tool survives an effect, with each kind of content and as an error.
func TestEffect_MCP(t *testing.T) {
	type order struct{ Number int }
	server := mcp.NewServer(&mcp.Implementation{Name: "shop"}, nil)
	mcp.AddTool(server, &mcp.Tool{Name: "get"}, func(_ context.Context, _ *mcp.CallToolRequest, in order) (*mcp.CallToolResult, order, error) {
		if in.Number == 0 {
			return nil, in, errors.New("no such order")
		}
		return &mcp.CallToolResult{Meta: mcp.Meta{"cost": 1.5}, Content: []mcp.Content{
			&mcp.TextContent{Text: "<rope>"},
			&mcp.ImageContent{Data: []byte{0xff, 0}, MIMEType: "image/png"},
			&mcp.AudioContent{Data: []byte{1}, MIMEType: "audio/wav"},
			&mcp.ResourceLink{URI: "shop://17", Name: "order"},
			&mcp.EmbeddedResource{Resource: &mcp.ResourceContents{URI: "shop://17", Text: "rope"}},
		}}, in, nil
	})
	near, far := mcp.NewInMemoryTransports()
	defer must(server.Connect(t.Context(), far, nil)).Close()
	session := must(mcp.NewClient(&mcp.Implementation{Name: "test"}, nil).Connect(t.Context(), near, nil))
	defer session.Close()
	for _, number := range []int{17, 1 << 60, 0} {
		result := must(session.CallTool(t.Context(), &mcp.CallToolParams{Name: "get", Arguments: order{number}}))
		checkSameJSON(t, result.IsError, number == 0)
		surviveExactly(t, result)
	}
}
