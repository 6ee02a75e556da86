// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Calls asks the model at $MODEL again and again. It waits while the model is busy or down.
package main

import (
	"context"
	"fmt"
	"os"

	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/client/call"
	"github.com/hawserdb/hawser/examples/short/internal/demo"
)

func main() {
	policy, err := call.New(call.Config{})
	demo.Check(err)
	ask := func(ctx context.Context) (string, error) { return demo.Get(ctx, os.Getenv("MODEL")) }

	cfg := agent.Config[int]{Name: "short/calls"}
	demo.Check(agent.Run(context.Background(), demo.Dial(), cfg, func(ctx context.Context, t *agent.Turn[int]) error {
		if _, err := call.Do(ctx, policy, "model", ask, call.Idempotent()); err != nil {
			return fmt.Errorf("ask the model: %w", err)
		}
		*t.State++
		fmt.Println("answer", *t.State)
		return nil
	}))
}
