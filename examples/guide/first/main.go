// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Command first is the first program of docs/go.md. It continues after a kill without repeating a finished call.
package main

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
)

func step(ctx context.Context, t *agent.Turn[[]string]) error {
	m, err := t.Message(ctx)
	if err != nil {
		return err
	}
	text := string(m.Payload)
	for _, task := range []string{"draft", "review"} {
		id := fmt.Sprint(m.Number, "/", m.SentAt.UnixNano(), "/", task) // names the request, in each repetition of this step
		text, err = client.EffectJSON(ctx, t, id, hawser.OnUnknownRetry, func(context.Context, string) (string, error) {
			log.Println(t.Name(), "calls the model for a", task)
			time.Sleep(3 * time.Second) // call your model here
			return "a " + task + " of " + text, nil
		})
		if err != nil {
			return err
		}
	}
	*t.State = append(*t.State, text)
	return t.Stream(ctx, text)
}

func main() {
	cfg, err := client.ConfigFromEnv()
	if err != nil {
		log.Fatal(err)
	}
	c, err := client.Dial(cfg)
	if err != nil {
		log.Fatal(err)
	}
	log.Fatal(agent.Serve(context.Background(), c, agent.Service[[]string]{Prefix: "writer"}, step))
}
