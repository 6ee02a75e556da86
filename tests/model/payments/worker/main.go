// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Command worker is the Go member of a crew that pays in the model test. It runs one agent until it is
// killed. See ../README.md.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"net"
	"os"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
)

// long keeps steps and transfers from expiring on a busy machine.
const long = 5 * time.Minute

// member is an agent whose check rejects the states with the transaction rejected.
type member struct {
	client         *client.Client
	name, rejected string
}

// job is the world's response to a report.
type job struct {
	Kind  string
	Mark  int
	Order *order
}

func main() {
	log.Fatal(work(context.Background(), os.Args[1:])) //nolint:forbidigo // this is a program
}

func work(ctx context.Context, args []string) error {
	if len(args) != 4 {
		return errors.New("usage: worker AGENT REJECTED_TXN run|serve memory|stored")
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
	m := member{client: c, name: args[0], rejected: args[1]}
	cfg := agent.Config[state]{Name: m.name, TTL: time.Minute, StepLimit: long, Check: m.check}
	cfg.Participant.Prepare = m.prepare
	if args[3] == "stored" {
		cfg.Participant.Commit = func(context.Context, hawser.TxnID, uint64) error { return nil }
	}
	if args[2] == "run" {
		return agent.Run(ctx, c, cfg, m.step)
	}
	cfg.Name = ""
	return agent.Serve(ctx, c, agent.Service[state]{Prefix: m.name, Config: cfg}, func(ctx context.Context, t *agent.Turn[state]) error {
		if _, err := t.Message(ctx); err != nil && !errors.Is(err, agent.ErrNoMessage) {
			return err
		}
		return m.step(ctx, t)
	})
}

// report waits for the world's response, even after ctx has ended.
func (m member) report(ctx context.Context, kind string, value any) (j job, err error) {
	address := "127.0.0.1:" + os.Getenv("WORLD") //nolint:forbidigo // this is a program
	conn, err := new(net.Dialer).DialContext(context.WithoutCancel(ctx), "tcp", address)
	if err != nil {
		return j, err
	}
	defer func() { _ = conn.Close() }()
	call := map[string]any{"agent": m.name, "kind": kind, "value": value, "pid": os.Getpid()}
	if err := json.NewEncoder(conn).Encode(call); err != nil {
		return j, err
	}
	if err := json.NewDecoder(conn).Decode(&j); err != nil {
		return j, err
	}
	if j.Kind == "fail" {
		return j, fmt.Errorf("the world fails this call: %w", context.DeadlineExceeded)
	}
	return j, nil
}
