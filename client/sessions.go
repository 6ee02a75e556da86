// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

// EndSessions ends the sessions in which an identity sends messages in the client's namespace, and
// returns how many it has ended, also beside an error. The count lacks those of an attempt whose answer was lost.
// It takes an administrator. A [Sender] whose session
// has ended opens another one, but gets hawser.ErrRefused for up to 90 s if its session was younger than 30 s.
// A message whose outcome was unknown cannot be repeated afterwards.
// Errors: hawser.ErrUnimplemented from nodes of bc06c10a and earlier.
func (c *Client) EndSessions(ctx context.Context, identity string) (uint64, error) {
	return c.endSessions(ctx, &hawserv1.EndSessionsRequest{Namespace: c.cfg.Namespace, Identity: identity})
}

// EndAnonymousSessions is [Client.EndSessions] for the sessions that were opened without an identity.
func (c *Client) EndAnonymousSessions(ctx context.Context) (uint64, error) {
	return c.endSessions(ctx, &hawserv1.EndSessionsRequest{Namespace: c.cfg.Namespace, Anonymous: true})
}

func (c *Client) endSessions(ctx context.Context, req *hawserv1.EndSessionsRequest) (ended uint64, err error) {
	for {
		resp, err := hawserv1.NewMessagesClient(c.change("end sessions", req.GetIdentity())).EndSessions(ctx, req)
		if ended += resp.GetEnded(); err != nil || !resp.GetMore() {
			return ended, err
		}
	}
}
