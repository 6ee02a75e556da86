// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"
	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
)

type orderArgs struct {
	Order uint `json:"order" jsonschema:"the number of the order"`
}

type refundArgs struct {
	Order uint   `json:"order" jsonschema:"the number of the order"`
	Key   string `json:"idempotency_key,omitempty" jsonschema:"omit this argument"`
}

// newShop returns an MCP server that stands in for a shop and its payment provider. Its records must
// survive a crash of this process, so it stores them with ledger.
func newShop(ledger *client.Client) *mcp.Server {
	shop := mcp.NewServer(&mcp.Implementation{Name: "shop", Version: "1"}, nil)
	lookup := &mcp.Tool{Name: "get_order", Description: "Look up an order.", Annotations: &mcp.ToolAnnotations{ReadOnlyHint: true}}
	mcp.AddTool(shop, lookup, func(_ context.Context, _ *mcp.CallToolRequest, in orderArgs) (*mcp.CallToolResult, any, error) {
		return textResult("Order %d is a rope for 30 euros.", in.Order), nil, nil
	})
	refund := &mcp.Tool{Name: "refund", Description: "Pay back the price of an order."}
	mcp.AddTool(shop, refund, func(ctx context.Context, _ *mcp.CallToolRequest, in refundArgs) (*mcp.CallToolResult, any, error) {
		paidWith, err := pay(ctx, ledger, in)
		if err != nil { // a protocol error, because the outcome is unknown
			return nil, nil, &jsonrpc.Error{Code: jsonrpc.CodeInternalError, Message: err.Error()}
		}
		if paidWith != in.Key {
			return textResult("Order %d was refunded earlier.", in.Order), nil, nil
		}
		return textResult("Refunded 30 euros for order %d.", in.Order), nil, nil
	})
	return shop
}

// pay records the first refund of an order, and returns the idempotency key of that refund.
func pay(ctx context.Context, ledger *client.Client, in refundArgs) (string, error) {
	record := ledger.Agent(fmt.Sprint("shop/refunds/", in.Order))
	_, err := client.SaveJSON(ctx, record, in.Key)
	if errors.Is(err, hawser.ErrConflict) {
		return client.RestoreJSON[string](ctx, record)
	}
	return in.Key, err
}

func textResult(format string, args ...any) *mcp.CallToolResult {
	return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: fmt.Sprintf(format, args...)}}}
}

func handlerOf(server *mcp.Server) http.Handler {
	return mcp.NewStreamableHTTPHandler(func(*http.Request) *mcp.Server { return server }, &mcp.StreamableHTTPOptions{Stateless: true})
}
