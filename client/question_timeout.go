// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

// reportTimeout limits the report that the timeout of a question has ended.
const reportTimeout = 2 * time.Second

// questionTimeout is the timeout of one call that asks a question. The zero value means none.
type questionTimeout struct {
	end time.Time
	// isKept is set once the cluster has confirmed that it keeps the timeout for later owners.
	isKept bool
}

// proto returns the time that is left, or nil if there is no timeout.
func (t *questionTimeout) proto() *durationpb.Duration {
	if t.end.IsZero() {
		return nil
	}
	return durationpb.New(max(time.Until(t.end), time.Millisecond))
}

// shorten adopts the time that a node's response has left, which may be nil.
func (t *questionTimeout) shorten(left *durationpb.Duration) {
	if left == nil {
		return
	}
	t.isKept = true
	if end := time.Now().Add(left.AsDuration()); end.Before(t.end) {
		t.end = end
	}
}

// reportTimedOut makes the next call for a question start a new timeout, whoever owns the asker. It works
// although ctx has ended.
func (c *Client) reportTimedOut(ctx context.Context, m *outgoingMessage, id hawser.MessageID) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), reportTimeout)
	defer cancel()
	req := m.request(id, 0)
	req.Check, req.TimedOut = true, true
	// After a failure, the next owner's call times out at once, and reports again.
	_, _ = hawserv1.NewMessagesClient(c.change("ask", m.to.String())).Send(ctx, req)
}
