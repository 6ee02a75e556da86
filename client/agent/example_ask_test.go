// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent_test

import (
	"context"
	"fmt"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/hawsertest"
)

// A writer asks a researcher. Even if either dies and resumes in another process, the question is
// asked once and answered once.
func ExampleTurn_Ask() {
	endpoint, stop := hawsertest.StartExample()
	defer stop()
	c, err := client.Dial(client.Config{Endpoints: []string{endpoint}})
	if err != nil {
		panic(err)
	}
	defer func() { _ = c.Close() }()
	ctx, end := context.WithCancel(context.Background())
	defer end()

	type notes struct{ Facts []string }
	go agent.Run(ctx, c, agent.Config[notes]{Name: "researcher"}, func(ctx context.Context, t *agent.Turn[notes]) error {
		question, err := t.Message(ctx)
		if err != nil {
			return err
		}
		return t.AnswerJSON(question, "a rope for large ships")
	})
	err = agent.Run(ctx, c, agent.Config[notes]{Name: "writer"}, func(ctx context.Context, t *agent.Turn[notes]) error {
		answer, err := client.AskJSON[string](ctx, t, "researcher", "What is a hawser?")
		if err != nil {
			return err
		}
		t.State.Facts = append(t.State.Facts, answer)
		return agent.Done
	})
	cp, _ := c.Agent("writer").Restore(ctx)
	fmt.Printf("%s, %v\n", cp.State, err)
	// Output: {"Facts":["a rope for large ships"]}, <nil>
}
