// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package recovery

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/hawserdb/hawser/client/agent"
)

// Subject runs an agent and performs a supervisor's actions. Only one goroutine calls its methods.
type Subject interface {
	// Observe returns the current evidence.
	Observe(ctx context.Context) (Evidence, error)
	// Changed returns a channel that signals when the result of Observe may have changed. It may
	// return nil.
	Changed() <-chan struct{}
	// Act starts an action. The supervisor calls Observe to learn whether it helped.
	Act(ctx context.Context, action Action, d agent.Decision) error
}

// Finisher is a [Subject] that would restart a finished agent unless Finish is called.
type Finisher interface {
	Finish(ctx context.Context) error
}

// Follower is a [Subject] that watches its processes in the background.
type Follower interface {
	// Follow starts watching, until ctx ends or stop is called. stop waits for the watch to end.
	Follow(ctx context.Context) (stop func())
}

// Custom is a [Subject] built from functions, for agents that run neither as a child process nor on
// Kubernetes.
type Custom struct {
	// Look implements Observe, and Do implements Act. Both are required.
	Look func(ctx context.Context) (Evidence, error)
	Do   func(ctx context.Context, action Action, d agent.Decision) error
	// Signal is the channel that Changed returns. It may be nil.
	Signal <-chan struct{}
}

var _ Subject = Custom{}

// Observe implements [Subject].
func (c Custom) Observe(ctx context.Context) (Evidence, error) { return c.Look(ctx) }

// Act implements [Subject].
func (c Custom) Act(ctx context.Context, action Action, d agent.Decision) error {
	return c.Do(ctx, action, d)
}

// Changed implements [Subject].
func (c Custom) Changed() <-chan struct{} { return c.Signal }

// Hook returns a Do function for [Custom] that posts each decision about the named agent to url as
// JSON: {"agent": ..., "decision": {"action": ..., "failure": ..., ...}}. A 2xx response means that
// the action has started. After a response with Retry-After, the request is retried at that time.
// If c is nil, http.DefaultClient is used.
func Hook(c *http.Client, url, name string) func(ctx context.Context, action Action, d agent.Decision) error {
	if c == nil {
		c = http.DefaultClient
	}
	return func(ctx context.Context, _ Action, d agent.Decision) error {
		body, err := json.Marshal(struct {
			Agent    string         `json:"agent"`
			Decision agent.Decision `json:"decision"`
		}{name, d})
		if err != nil {
			return err
		}
		err = withRetryAfter(ctx, func() error { return post(ctx, c, url, body) })
		if _, refused := errors.AsType[*statusError](err); refused { // drop the error's type, so that the supervisor counts a failed attempt and not an outage
			return fmt.Errorf("the hook says %s", err.Error())
		}
		return err
	}
}

func post(ctx context.Context, c *http.Client, url string, body []byte) error {
	ctx, cancel := context.WithTimeout(ctx, apiTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := c.Do(req)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	return checkStatus(resp)
}
