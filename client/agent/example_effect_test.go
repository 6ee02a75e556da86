// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"syscall"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/hawsertest"
)

// A bank without idempotency keys refuses the first connection. Nothing was sent, so the
// step allows the payment again; every other error leaves it to a person.
func ExampleTurn_Effect() {
	endpoint, stop := hawsertest.StartExample()
	defer stop()
	c, err := client.Dial(client.Config{Endpoints: []string{endpoint}})
	if err != nil {
		panic(err)
	}
	defer func() { _ = c.Close() }()

	calls := 0
	charge := func(context.Context, string) (string, error) {
		if calls++; calls == 1 {
			return "", fmt.Errorf("charge: %w", syscall.ECONNREFUSED)
		}
		return "receipt 1", nil
	}
	cfg := agent.Config[string]{Name: "buyer", Logger: slog.New(slog.DiscardHandler)}
	err = agent.Run(context.Background(), c, cfg, func(ctx context.Context, t *agent.Turn[string]) error {
		receipt, err := client.EffectJSON(ctx, t, "pay order-1", hawser.OnUnknownAsk, charge)
		if errors.Is(err, syscall.ECONNREFUSED) {
			_, again := t.Claim().Agent().ResolveEffect(ctx, "pay order-1", client.Resolution{
				State: hawser.EffectRetry, Force: true, Reason: "connection refused: nothing was sent",
			})
			return errors.Join(err, again) // agent.Run does the step again
		}
		if err != nil {
			return err
		}
		*t.State = receipt
		fmt.Println(*t.State, "after", calls, "calls")
		return agent.Done
	})
	fmt.Println(err)
	// Output:
	// receipt 1 after 2 calls
	// <nil>
}
