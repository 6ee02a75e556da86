// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
	"fmt"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/hawsertest"
)

// A message creates a chat agent. The agent wakes once more when the chat has been idle for a while.
func ExampleServe() {
	endpoint, stop := hawsertest.StartExample()
	defer stop()
	c, err := client.Dial(client.Config{Endpoints: []string{endpoint}})
	if err != nil {
		panic(err)
	}
	defer func() { _ = c.Close() }()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	if _, err := client.SendJSON(ctx, c, "chat/ada", "hello", client.CreateRecipient()); err != nil {
		panic(err)
	}

	type chat struct{ Lines []string }
	err = agent.Serve(ctx, c, agent.Service[chat]{Prefix: "chat"}, func(ctx context.Context, t *agent.Turn[chat]) error {
		if t.Woke() {
			fmt.Println("idle after", t.State.Lines)
			cancel() // ends the example
			return nil
		}
		m, err := t.Message(ctx)
		if err != nil {
			return err
		}
		line, err := client.DecodeJSON[string](m.Payload)
		if err != nil {
			return err
		}
		fmt.Println(m.Agent.Name, "received", line)
		t.State.Lines = append(t.State.Lines, line)
		t.SleepFor(100 * time.Millisecond)
		return nil
	})
	fmt.Println(err)
	// Output:
	// chat/ada received hello
	// idle after [hello]
	// <nil>
}
