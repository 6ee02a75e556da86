// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/client/call"
	"github.com/hawserdb/hawser/client/recovery"
	"github.com/hawserdb/hawser/internal/async"
)

// Environment variables that configure the agent processes of TestOutages. Lists are separated by
// commas.
const (
	envCrew   = "CREW_AGENTS" // the agents to run; an ordering agent's name is followed by its service and its recording agent
	envStores = "CREW_ENDPOINTS"
)

// crewPause is the time that an agent spends in one step.
const crewPause = 300 * time.Millisecond

// crewState is the state of an agent in TestOutages. Ordering agents send orders to a service, the
// shop, and report each order to a recording agent, the scribe.
type crewState struct {
	// Ordered counts the orders that this agent has sent. Waits is true until the recording agent
	// has confirmed the newest order.
	Ordered int
	Waits   bool
	// Noted maps each ordering agent to the newest order that this recording agent has received
	// from it.
	Noted map[string]int
	// Odd lists the violated invariants that the agent has detected. It must stay empty.
	Odd []string
}

// runCrew is the main function of a process that runs the agents of TestOutages. It follows the
// manual, and uses only default settings.
func runCrew() error {
	c, err := client.Dial(client.Config{Endpoints: strings.Split(os.Getenv(envStores), ","), Instance: os.Getenv(recovery.EnvInstance)})
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	policy, err := call.New(call.Config{})
	if err != nil {
		return err
	}
	shops := &http.Client{Transport: policy.Transport(nil)}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	agents := strings.Split(os.Getenv(envCrew), ",")
	ends := make([]error, len(agents))
	var running sync.WaitGroup
	for i, line := range agents {
		name, order, _ := strings.Cut(line, " ")
		step := note
		if order != "" {
			shop, scribe, _ := strings.Cut(order, " ")
			step = orderFrom(shops, shop, name, scribe)
		}
		running.Go(func() {
			ends[i] = agent.Run(ctx, c, agent.Config[crewState]{Name: name, Failover: true}, step)
			if ctx.Err() == nil {
				fmt.Printf("%s has ended: %v\n", name, ends[i])
			}
		})
	}
	running.Wait()
	return errors.Join(ends...)
}

// orderFrom returns the step function of an ordering agent. Each step sends an order to the shop
// service, and reports the order to the recording agent named scribe.
func orderFrom(c *http.Client, shop, name, scribe string) agent.Step[crewState] {
	return func(ctx context.Context, t *agent.Turn[crewState]) error {
		s := t.State
		if s.Waits {
			m, err := t.Message(ctx)
			if err != nil {
				return err
			}
			if got := string(m.Payload); got != strconv.Itoa(s.Ordered) {
				s.Odd = append(s.Odd, fmt.Sprintf("order %d was confirmed as %q", s.Ordered, got))
			}
			s.Waits = false
			return nil
		}
		n := strconv.Itoa(s.Ordered + 1)
		_, err := t.Effect(ctx, "order-"+n, hawser.OnUnknownRetry, func(ctx context.Context, key string) ([]byte, error) {
			return buy(ctx, c, shop+"/?"+url.Values{"agent": {name}, "n": {n}}.Encode(), key)
		})
		if err != nil {
			return err
		}
		s.Ordered, s.Waits = s.Ordered+1, true
		t.Send(scribe, []byte(n))
		async.Sleep(ctx, crewPause)
		return nil
	}
}

// note is the step function of a recording agent. It records a reported order and confirms it.
func note(ctx context.Context, t *agent.Turn[crewState]) error {
	m, err := t.Message(ctx)
	if err != nil {
		return err
	}
	s, from := t.State, m.From.Agent.Name
	n, err := strconv.Atoi(string(m.Payload))
	if err != nil || n != s.Noted[from]+1 {
		s.Odd = append(s.Odd, fmt.Sprintf("order %q of %s came after %d", m.Payload, from, s.Noted[from]))
	}
	if s.Noted == nil {
		s.Noted = map[string]int{}
	}
	s.Noted[from] = n
	t.Send(from, m.Payload)
	return nil
}

func buy(ctx context.Context, c *http.Client, address, key string) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, address, http.NoBody)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Idempotency-Key", key)
	resp, err := c.Do(req)
	if err != nil {
		return nil, err
	}
	defer func() { _ = resp.Body.Close() }()
	receipt, err := io.ReadAll(io.LimitReader(resp.Body, 1<<10))
	switch {
	case err != nil:
		return nil, err
	case resp.StatusCode >= http.StatusInternalServerError:
		return nil, call.Transient(fmt.Errorf("the shop answers %s", resp.Status))
	case resp.StatusCode != http.StatusOK:
		return nil, fmt.Errorf("the shop answers %s: %s", resp.Status, receipt)
	}
	return receipt, nil
}
