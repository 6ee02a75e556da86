// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Command worker is the Go worker of a crew in the model test. It serves the agents below a prefix,
// and runs the other named agents, until it is killed. See ../README.md.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
)

// stepLimit is long, because the world may hold a step for a whole plan.
const stepLimit = time.Hour

func main() {
	log.Fatal(work(context.Background(), os.Args[1:])) //nolint:forbidigo // this is a program
}

// work returns the first error that ends Serve or the connection to the world.
func work(ctx context.Context, args []string) error {
	if len(args) < 2 {
		return errors.New("usage: worker TTL PREFIX [AGENT]")
	}
	ttl, err := time.ParseDuration(args[0] + "s")
	if err != nil {
		return fmt.Errorf("read the TTL: %w", err)
	}
	settings, err := client.ConfigFromEnv()
	if err != nil {
		return err
	}
	c, err := client.Dial(settings)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	cfg := agent.Config[[]string]{TTL: ttl, StepLimit: stepLimit}
	ended := make(chan error, len(args))
	for _, name := range args[2:] {
		go func() { ended <- run(ctx, c, name, cfg) }()
	}
	go func() { ended <- agent.Serve(ctx, c, agent.Service[[]string]{Prefix: args[1], Config: cfg}, step) }()
	return <-ended
}

// run calls agent.Run whenever the world requests it.
func run(ctx context.Context, c *client.Client, name string, cfg agent.Config[[]string]) error {
	cfg.Name, cfg.Once = name, true
	for {
		if _, err := (reporter{agent: name}).report(ctx, "returned", nil); err != nil {
			return err
		}
		if err := agent.Run(ctx, c, cfg, step); err != nil {
			log.Print(err)
		}
	}
}
