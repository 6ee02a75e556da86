// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"

	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// fetchFromOtherNodes fetches a version from the other nodes in turn, after the last endpoint in t
// returned corrupt content. Each node has its own copy. If no copy is intact, it returns damage,
// the first node's error.
func (a *Agent) fetchFromOtherNodes(ctx context.Context, o readOptions, t *attemptOrder, damage error) (cp Checkpoint, at versionMeta, err error) {
	c := a.client
	asked := t.last()
	for _, e := range c.others(ctx, asked) {
		next := attemptOrder{tried: []*endpoint{asked}, hint: e}
		if cp, at, err = a.fetch(ctx, o, nil, &next); err == nil {
			c.cfg.Logger.Warn("a node's copy of a version is damaged; another node's is sound",
				"agent", a.id.String(), "version", cp.Version.Number, "damaged", asked.address, "sound", next.last().address, "error", damage)
			return cp, at, nil
		}
		if ctx.Err() != nil {
			break
		}
	}
	return Checkpoint{}, versionMeta{}, damage
}

// last returns the endpoint of the latest attempt, or nil before the first.
func (t *attemptOrder) last() *endpoint {
	if len(t.tried) == 0 {
		return nil
	}
	return t.tried[len(t.tried)-1]
}

// others returns one endpoint for each node except the node at e. It uses the member list if that
// is available, and otherwise the configured endpoints.
func (c *Client) others(ctx context.Context, e *endpoint) (others []*endpoint) {
	members, err := c.Cluster().Members(ctx)
	r := c.router
	r.mu.Lock()
	defer r.mu.Unlock()
	add := func(other *endpoint) {
		for _, known := range append(others, e) {
			if other == nil || other == known || other.node != "" && known != nil && other.node == known.node {
				return
			}
		}
		others = append(others, other)
	}
	for _, m := range members {
		add(r.lookupLocked(wire.Leader{ID: m.ID, Address: m.ClientAddress}))
	}
	for _, other := range r.endpoints {
		if err != nil && other.configured {
			add(other)
		}
	}
	return others
}
