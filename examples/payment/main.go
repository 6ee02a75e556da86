// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Payment is an agent that pays once, even if its process dies:
//
//	go run ./examples/payment bank                  # counts its requests
//	go run ./examples/payment buy order-1 --die     # dies after the call, before it is recorded
//	go run ./examples/payment buy order-1           # resumes
//
// The bank recognises a duplicate call by its key, as payment services do. With --ask the agent
// does not rely on that. After a crash it does not call the bank again, and stops until an operator
// records whether it paid (hawser effect resolve).
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
)

// address is where the bank listens. BANK_URL points agents to a different bank.
const address = "127.0.0.1:7499"

func main() {
	if err := run(context.Background(), os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	switch {
	case len(args) == 1 && args[0] == "bank":
		server := &http.Server{Addr: address, ReadHeaderTimeout: time.Second, Handler: &bank{receipts: map[string]string{}}}
		return server.ListenAndServe()
	case len(args) >= 2 && args[0] == "buy":
		policy := hawser.OnUnknownRetry
		if slices.Contains(args[2:], "--ask") {
			policy = hawser.OnUnknownAsk
		}
		return buy(ctx, args[1], policy, slices.Contains(args[2:], "--die"))
	}
	return errors.New("usage: payment bank | payment buy ORDER [--ask] [--die]")
}

// bank pays once for each idempotency key, and counts its requests.
type bank struct {
	mu       sync.Mutex
	requests int               // guarded by mu
	receipts map[string]string // by idempotency key; guarded by mu
}

func (b *bank) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.requests++
	key := r.Header.Get("Idempotency-Key")
	what := "duplicate"
	if b.receipts[key] == "" {
		b.receipts[key], what = fmt.Sprintf("receipt %d", len(b.receipts)+1), "paid"
	}
	fmt.Printf("%s: %s, %s\n", key, what, b.receipts[key])
	_, _ = io.WriteString(w, b.receipts[key])
}

func charge(ctx context.Context, key string) ([]byte, error) {
	url := "http://" + address
	if found := os.Getenv("BANK_URL"); found != "" {
		url = found
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader("10 EUR"))
	if err != nil {
		return nil, client.NotDone(err)
	}
	req.Header.Set("Idempotency-Key", key)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err // the outcome of the payment is unknown
	}
	defer func() { _ = resp.Body.Close() }()
	return io.ReadAll(resp.Body)
}

func buy(ctx context.Context, order string, policy hawser.EffectPolicy, die bool) error {
	cfg, err := client.ConfigFromEnv()
	if err != nil {
		return err
	}
	c, err := client.Dial(cfg)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	own, err := c.Agent("buyer").Claim(ctx, client.TTL(time.Second)) // after a crash, this waits until the previous claim expires
	if err != nil {
		return err
	}
	cp, err := own.Restore(ctx)
	if err != nil && !errors.Is(err, hawser.ErrNotFound) {
		return err
	}
	for _, e := range cp.Effects {
		fmt.Printf("%s is %s: begun by %s\n", e.ID, e.State, e.Instance)
	}
	receipt, err := own.Effect(ctx, "pay "+order, policy, func(ctx context.Context, key string) ([]byte, error) {
		receipt, err := charge(ctx, key)
		if die {
			fmt.Println("paid, now crashing")
			os.Exit(1)
		}
		return receipt, err
	}, client.EffectDescription("10 EUR for "+order))
	if err != nil {
		return err
	}
	v, err := own.Save(ctx, append(cp.State, fmt.Sprintf("%s: %s\n", order, receipt)...))
	if err != nil {
		return err
	}
	fmt.Printf("%s: %s, saved as version %d\n", order, receipt, v.Number)
	return own.Release(ctx)
}
