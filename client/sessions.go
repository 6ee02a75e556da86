// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

// EndSessions ends an identity's message sessions in the client's namespace. It requires the admin
// role. It returns the number of sessions that it ended, even together with an error, but does not
// count those ended by an attempt whose response was lost.
//
// A [Sender] whose session has ended opens a new one, but gets hawser.ErrRefused for up to 90 s if
// its session was younger than 30 s. A message with an unknown outcome can no longer be retried.
// Nodes of 0.1.0 and earlier return hawser.ErrUnimplemented.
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
