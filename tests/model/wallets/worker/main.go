// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Command worker runs the naive agents of the model test in Go, until it is killed. See ../README.md.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"net"
	"os"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
)

func main() {
	log.Fatal(work(context.Background(), os.Args[1:])) //nolint:forbidigo // this is a program
}

// work returns when the first runner ends, which is a failure.
func work(ctx context.Context, args []string) error {
	if len(args) < 2 {
		return errors.New("usage: worker run|serve NAME [NAME...]")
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
	mode, names := args[0], args[1:]
	ended := make(chan error, len(names))
	for _, name := range names {
		go func() { ended <- run(ctx, c, mode, name) }()
	}
	return <-ended
}

func run(ctx context.Context, c *client.Client, mode, name string) error {
	var cfg agent.Config[state]
	cfg.Participant.Prepare = prepare
	step := func(ctx context.Context, t *agent.Turn[state]) error {
		return attempt{client: c, turn: t}.step(ctx)
	}
	if mode == "serve" {
		return agent.Serve(ctx, c, agent.Service[state]{Prefix: name, Config: cfg}, step)
	}
	cfg.Name = name
	return agent.Run(ctx, c, cfg, step)
}

// report waits for the world's response, even after ctx has ended.
func report(ctx context.Context, name, at string, value int) error {
	address := "127.0.0.1:" + os.Getenv("WORLD") //nolint:forbidigo // this is a program
	conn, err := new(net.Dialer).DialContext(context.WithoutCancel(ctx), "tcp", address)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	if err := json.NewEncoder(conn).Encode(map[string]any{"agent": name, "at": at, "value": value}); err != nil {
		return err
	}
	var response struct{ Fail bool }
	if err := json.NewDecoder(conn).Decode(&response); err != nil {
		return err
	}
	if response.Fail {
		return fmt.Errorf("the world fails this call: %w", context.DeadlineExceeded)
	}
	return nil
}
