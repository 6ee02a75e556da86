// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

// ReleaseDead ends the lease of a dead instance (Config.Instance) that owns or waits for the agent,
// so that its successor need not wait for the TTL. It reports whether the instance owned the agent.
//
// Call it only after observing that the process has exited, for example as its parent. If the
// process is alive, its writes to the cluster are rejected, but its external actions may overlap
// with those of its successor.
func (a *Agent) ReleaseDead(ctx context.Context, instance string) (owned bool, err error) {
	found, err := a.Owner(ctx)
	if err != nil {
		return false, err
	}
	for _, h := range found.Holders {
		if h.Instance == instance {
			return true, a.client.endLease(ctx, h.Lease)
		}
	}
	for _, w := range found.Waiters {
		if w.Instance == instance {
			return false, a.client.endLease(ctx, w.Lease)
		}
	}
	return false, nil
}

// endLease ends a lease of any process.
func (c *Client) endLease(ctx context.Context, id hawser.LeaseID) error {
	_, err := hawserv1.NewCoordinationClient(c.change("end lease", id.String())).EndLease(ctx, &hawserv1.EndLeaseRequest{Lease: id[:], Generation: c.generation.Load()})
	return err
}
