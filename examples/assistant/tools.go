// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"
	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/openai/openai-go/v3"
)

const (
	// keyArgument is the argument in which a tool takes an idempotency key.
	keyArgument = "idempotency_key"
	toolTimeout = 5 * time.Minute
)

// toolbox holds the tools of an MCP server.
type toolbox struct {
	url    string
	byName map[string]tool
	// params describes the tools to the model.
	params []openai.ChatCompletionToolUnionParam
}

type tool struct{ isReadOnly, takesKey bool }

// connect opens a session. Each call has its own session, so the server may restart between calls.
func connect(ctx context.Context, url string) (*mcp.ClientSession, error) {
	c := mcp.NewClient(&mcp.Implementation{Name: "assistant", Version: "1"}, nil)
	session, err := c.Connect(ctx, &mcp.StreamableClientTransport{Endpoint: url, DisableStandaloneSSE: true}, nil)
	if err != nil {
		return nil, fmt.Errorf("connect to the MCP server: %w", err)
	}
	return session, nil
}

func listTools(ctx context.Context, url string) (*toolbox, error) {
	ctx, cancel := context.WithTimeout(ctx, toolTimeout)
	defer cancel()
	session, err := connect(ctx, url)
	if err != nil {
		return nil, err
	}
	defer func() { _ = session.Close() }()
	box := &toolbox{url: url, byName: map[string]tool{}}
	for t, err := range session.Tools(ctx, nil) {
		if err != nil {
			return nil, fmt.Errorf("list the tools: %w", err)
		}
		schema, _ := t.InputSchema.(map[string]any)
		properties, _ := schema["properties"].(map[string]any)
		box.byName[t.Name] = tool{
			isReadOnly: t.Annotations != nil && t.Annotations.ReadOnlyHint,
			takesKey:   properties[keyArgument] != nil,
		}
		box.params = append(box.params, openai.ChatCompletionFunctionTool(openai.FunctionDefinitionParam{
			Name: t.Name, Description: openai.String(t.Description), Parameters: schema,
		}))
	}
	return box, nil
}

// call returns the text of a tool's result or refusal. After an error, the tool may have run.
func (b *toolbox) call(ctx context.Context, name string, args map[string]json.RawMessage, key string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, toolTimeout)
	defer cancel()
	session, err := connect(ctx, b.url)
	if err != nil {
		return "", err
	}
	defer func() { _ = session.Close() }()
	arguments := map[string]any{}
	for argument, value := range args {
		arguments[argument] = value
	}
	if b.byName[name].takesKey {
		arguments[keyArgument] = key // replaces a key that the model has invented
	}
	result, err := session.CallTool(ctx, &mcp.CallToolParams{Name: name, Arguments: arguments})
	if refusal, ok := errors.AsType[*jsonrpc.Error](err); ok && refusal.Code == jsonrpc.CodeInvalidParams {
		return refusal.Message, nil
	}
	if err != nil {
		return "", err
	}
	var lines []string
	for _, content := range result.Content {
		if text, ok := content.(*mcp.TextContent); ok {
			lines = append(lines, text.Text)
		}
	}
	return strings.Join(lines, "\n"), nil
}
