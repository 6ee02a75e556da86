// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Example is an Eino graph that waits for a person's approval before it issues a refund. The
// process exits during the wait, and the next process, on any machine, resumes the graph. A script
// simulates the model:
//
//	go run ./cmd/hawser dev --nodes 3      # in another terminal
//	go -C sdk/eino run ./example           # asks
//	go -C sdk/eino run ./example           # running it again says yes
package main

import (
	"context"
	"fmt"
	"log"

	"github.com/cloudwego/eino/components/model"
	"github.com/cloudwego/eino/components/tool"
	"github.com/cloudwego/eino/components/tool/utils"
	"github.com/cloudwego/eino/compose"
	"github.com/cloudwego/eino/schema"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/sdk/eino"
)

func main() {
	if err := run(context.Background()); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context) error {
	cfg, err := client.ConfigFromEnv()
	if err != nil {
		return err
	}
	c, err := client.Dial(cfg)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	store := eino.Store{Client: c}
	support, err := newSupport(ctx, store)
	if err != nil {
		return err
	}
	const id = "ticket-7"
	answer, err := support.Invoke(ctx, []*schema.Message{schema.UserMessage("The lamp arrived broken.")}, compose.WithCheckPointID(id))
	if _, interrupted := compose.ExtractInterruptInfo(err); interrupted {
		fmt.Println("Refund the customer? Run this again to approve.")
		return nil
	}
	if err != nil {
		return err
	}
	fmt.Println(answer[0].Content)
	return store.Delete(ctx, id) // delete the checkpoint, so that the next run starts a new ticket
}

// newSupport returns a graph that asks a model for an action, and is interrupted before it runs the
// action.
func newSupport(ctx context.Context, store compose.CheckPointStore) (compose.Runnable[[]*schema.Message, []*schema.Message], error) {
	refund, err := utils.InferTool("refund", "Gives a customer money back.", func(_ context.Context, order order) (string, error) {
		return fmt.Sprintf("%d euros are on their way back.", order.Euros), nil
	})
	if err != nil {
		return nil, err
	}
	tools, err := compose.NewToolNode(ctx, &compose.ToolsNodeConfig{Tools: []tool.BaseTool{refund}})
	if err != nil {
		return nil, err
	}
	return compose.NewChain[[]*schema.Message, []*schema.Message]().
		AppendChatModel(script{}, compose.WithNodeKey("model")).
		AppendToolsNode(tools, compose.WithNodeKey("tools")).
		Compile(ctx, compose.WithCheckPointStore(store), compose.WithInterruptBeforeNodes([]string{"tools"}))
}

type order struct {
	Euros int `json:"euros"`
}

// script simulates a model.
type script struct{}

// Generate implements model.BaseChatModel.
func (script) Generate(context.Context, []*schema.Message, ...model.Option) (*schema.Message, error) {
	fmt.Println("The model reads the ticket.")
	call := schema.ToolCall{ID: "call-1", Function: schema.FunctionCall{Name: "refund", Arguments: `{"euros": 40}`}}
	return schema.AssistantMessage("", []schema.ToolCall{call}), nil
}

// Stream implements model.BaseChatModel.
func (s script) Stream(ctx context.Context, input []*schema.Message, opts ...model.Option) (*schema.StreamReader[*schema.Message], error) {
	message, err := s.Generate(ctx, input, opts...)
	return schema.StreamReaderFromArray([]*schema.Message{message}), err
}
