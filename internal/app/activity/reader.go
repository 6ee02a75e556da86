// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package activity

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/auth"
)

// Reader reads agents for one request. It makes no call that the caller's role forbids, because the audit
// log records each rejected call.
type Reader struct {
	client     *client.Client
	isEnforced bool
	rules      []client.AccessRule
}

// NewReader loads the caller's access rules. The client must be connected to a single node.
func NewReader(ctx context.Context, c *client.Client) (*Reader, error) {
	caller, err := c.Access().Explain(ctx, "", "agents", "")
	if err != nil || !caller.Enforced {
		return &Reader{client: c}, err
	}
	access, err := c.Access().Show(ctx, caller.Identity)
	return &Reader{client: c, isEnforced: true, rules: access.Rules}, err
}

// view identifies the agents that a caller may read.
type view struct {
	namespace  string
	isEnforced bool
	rules      string
}

func (r *Reader) view() view {
	return view{r.client.Namespace(), r.isEnforced, fmt.Sprintf("%q", r.rules)}
}

func (r *Reader) mayRead(name string) bool {
	return !r.isEnforced || slices.ContainsFunc(r.rules, func(rule client.AccessRule) bool {
		return auth.Rule{Namespace: rule.Namespace, Prefix: rule.Prefix}.Covers(r.client.Namespace(), name) // every role may read
	})
}

// show describes an agent from the node's own copy, which is at least as new as the node's earlier lists
// and events. The result has no version if the agent is missing, or if the caller may not read it.
func (r *Reader) show(ctx context.Context, name string) (hawser.Agent, error) {
	if !r.mayRead(name) {
		return hawser.Agent{}, nil
	}
	a, err := r.client.Agent(name).Show(ctx, client.Stale())
	if errors.Is(err, hawser.ErrNotFound) {
		return hawser.Agent{}, nil
	}
	return a, err
}
