// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"bytes"
	"context"
	"crypto/sha256"
	"iter"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// This file holds the operations on queues that only agent.Serve uses.

// maxServedState is the size of the largest state that a grant carries to a worker with a cache.
const maxServedState = 16 << 10

// ClaimServed is like [Client.ClaimDue]. Each grant carries at most maxMessages messages, and omits a state that is
// worth caching.
func (runnerLink) ClaimServed(ctx context.Context, c *Client, r DueRequest, maxMessages uint32) ([]DueClaim, error) {
	req, err := c.dueRequest(r)
	if err != nil {
		return nil, err
	}
	req.MaxMessages = maxMessages
	if c.cache.max > 0 {
		req.MaxState = maxServedState
	}
	return c.claimDue(ctx, r, req)
}

// GrantedMessages returns the messages that came with a claim, and reports whether the inbox may have more.
func (runnerLink) GrantedMessages(due DueClaim) (messages []hawser.Message, hasMore bool) {
	if due.granted == nil {
		return nil, true
	}
	return due.granted.Messages, due.granted.MoreMessages
}

// GrantedHead returns the newest version at the time of the grant. It makes no request, and reports whether the grant or
// the cache has the state.
func (runnerLink) GrantedHead(ctx context.Context, due DueClaim) (Checkpoint, bool) {
	if due.Checkpoint != nil {
		return *due.Checkpoint, true
	}
	if due.granted == nil {
		return Checkpoint{}, false
	}
	c, cp := due.client(), *due.granted
	cached := c.cache.acquire(cp.Version.Agent)
	defer c.cache.release(cached)
	generation := hawser.Generation(due.grant.GetHeader().GetGeneration())
	if cached == nil || cached.number != cp.Version.Number || cached.generation != generation {
		return Checkpoint{}, false
	}
	defer c.awaitCPU(ctx, len(cached.state)).Leave()
	cp.State = bytes.Clone(cached.state)
	return cp, cached.matchesHash(cp.State, cp.Version.SHA256) || sha256.Sum256(cp.State) == cp.Version.SHA256
}

// MessagesAfter lists up to limit messages of the agent's inbox whose numbers are greater than after.
func (runnerLink) MessagesAfter(ctx context.Context, a *Agent, after uint64, limit int) iter.Seq2[hawser.Message, error] {
	return a.messages(ctx, readOptions{limit: limit}, messageFilter{after: after})
}

// PostponeForInbox keeps the agent from running until an inbox has room for the messages of a refused save. It
// counts no failure. Call it directly before Release.
func (runnerLink) PostponeForInbox(ctx context.Context, c *Claim, refusal *wire.FullInboxError) error {
	return c.postpone(ctx, &hawserv1.PostponeRequest{Inbox: refusal.Need})
}
