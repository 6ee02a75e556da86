// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client/internal/stepping"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// forStep returns the transaction in the form in which a step runs it.
func (x *initiator) forStep(t Txn) stepping.Txn {
	send := func(ctx context.Context, identity *wire.Step) (hawser.TxnInfo, error) {
		if identity == nil {
			return x.run(ctx, t)
		}
		attempt, err := x.client.newInitiator(wire.WithStep(ctx, *identity), t)
		if err != nil {
			return hawser.TxnInfo{}, err
		}
		return attempt.run(ctx, t)
	}
	return stepping.Txn{ID: t.ID, Agents: x.agents, Digest: x.digest, IsInCluster: x.client.isInCluster, Send: send}
}

// digest returns a hash of the participants and their payloads that does not depend on their order.
func (x *initiator) digest() hawser.Hash {
	tasks := make([]string, len(x.agents))
	for i, task := range x.request.GetParticipants() {
		tasks[i] = fmt.Sprintf("%q %x", x.agents[i], sha256.Sum256(task.GetPayload()))
	}
	slices.Sort(tasks)
	return sha256.Sum256([]byte(strings.Join(tasks, " ")))
}

// isInCluster reports whether the client's nodes belong to the cluster with the given id.
func (c *Client) isInCluster(ctx context.Context, id wire.ClusterID) (bool, error) {
	if c.router.cluster() == id {
		return true, nil
	}
	err := c.syncClock(ctx) // the client may not have contacted the cluster since its start or its restore
	return c.router.cluster() == id, err
}
