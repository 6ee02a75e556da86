// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Claims is a worker that settles insurance claims. Each claim waits for three experts, and then for a
// person's approval, with a reminder and an expiry. README.md shows how to use it.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"

	"golang.org/x/sync/errgroup"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
)

// partners are the systems outside Hawser. Each recognizes a repeated request by its key.
type partners interface {
	// consult asks a model for its opinion.
	consult(ctx context.Context, job task) (opinion string, err error)
	// remind mails the manager.
	remind(ctx context.Context, key, claim string) error
	// transfer makes the bank pay a claim.
	transfer(ctx context.Context, key, claim string, cents int64) (receipt string, err error)
}

type service struct {
	partners
	client *client.Client
}

var claims = agent.Service[claim]{Prefix: "claim"}

// work serves the claims, their experts and the budget, until ctx ends.
func (s *service) work(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return agent.Serve(ctx, s.client, claims, s.step) })
	g.Go(func() error { return s.serveExperts(ctx) })
	g.Go(func() error { return s.serveBudget(ctx) })
	return g.Wait()
}

// printer stands in for the partners.
type printer struct{}

func (printer) consult(context.Context, task) (string, error) { return "no objection", nil }

func (printer) remind(_ context.Context, _, claim string) error {
	fmt.Println("mail:", claim, "still waits for your approval")
	return nil
}

func (printer) transfer(_ context.Context, key, claim string, cents int64) (string, error) {
	fmt.Printf("bank: pay %d cents for %s with the key %s\n", cents, claim, key)
	return "receipt for " + claim, nil
}

func main() {
	if err := run(); err != nil {
		log.Fatal(err)
	}
}

func run() error {
	cfg, err := client.ConfigFromEnv()
	if err != nil {
		return err
	}
	c, err := client.Dial(cfg)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	s := &service{partners: printer{}, client: c}
	return s.work(ctx)
}
