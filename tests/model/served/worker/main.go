// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Command worker serves the agents of one plan of the model test, through the public Go API.
//
// Linking a program for each plan would double the plan's CPU time. The worker therefore contains a
// fixed family of state types, and reads the steps from the JSON file that its argument names.
// $WORLD is the port of the test's server, and the usual variables select the node.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
)

// program is one build of a plan, as rendering.py writes it.
type program struct {
	Prefix string
	// State is the index of the state's type in servers.
	State int
	Slots int
	// TTL and Grace are in seconds.
	TTL, Grace int
	Schema     string
	// Migrations lists the old and new paths of the fields that have moved since each older schema.
	Migrations map[string][][2]string
	Steps      map[string][]operation
}

func main() {
	if err := run(); err != nil {
		log.Fatal(err) //nolint:forbidigo // this is a program
	}
}

func run() error {
	if len(os.Args) != 2 {
		return errors.New("usage: worker PROGRAM.json")
	}
	data, err := os.ReadFile(os.Args[1])
	if err != nil {
		return err
	}
	var p program
	if err := json.Unmarshal(data, &p); err != nil {
		return fmt.Errorf("read %s: %w", os.Args[1], err)
	}
	if p.State < 0 || p.State >= len(servers) {
		return fmt.Errorf("state type %d does not exist; add it to states.go", p.State)
	}
	cfg, err := client.ConfigFromEnv()
	if err != nil {
		return err
	}
	c, err := client.Dial(cfg)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	w := world{address: "127.0.0.1:" + os.Getenv("WORLD"), worker: c.Instance()} //nolint:forbidigo // this is a program
	if err := w.send(context.Background(), report{Kind: "ready"}, nil); err != nil {
		return err
	}
	return servers[p.State](ctx, c, &p, w)
}

// serve serves the program's agents with the state type S.
func serve[S any](ctx context.Context, c *client.Client, p *program, w world) error {
	cfg := agent.Config[S]{New: newState[S], Schema: p.Schema, TTL: time.Duration(p.TTL) * time.Second, Grace: time.Duration(p.Grace) * time.Second}
	for schema, moves := range p.Migrations {
		cfg.Migrations = append(cfg.Migrations, agent.Migration{From: schema, To: p.Schema, Migrate: migration(moves)})
	}
	service := agent.Service[S]{Prefix: p.Prefix, Concurrency: p.Slots, Config: cfg}
	return agent.Serve(ctx, c, service, func(ctx context.Context, t *agent.Turn[S]) error { return step(ctx, t, p, w) })
}
