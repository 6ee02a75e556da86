// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"iter"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// InboxOption adjusts one [Agent.Inbox].
type InboxOption func(r *hawserv1.InboxRequest)

// AfterMessage has an inbox begin after the message with this number.
func AfterMessage(number uint64) InboxOption {
	return func(r *hawserv1.InboxRequest) { r.After = number }
}

// Inbox delivers the messages of the agent that are not consumed, oldest first,
// and then each that it gets, for as long as ctx lasts. It goes on at another node
// when a connection breaks. It delivers a message once; another Inbox delivers it
// again until a save has consumed it. A message may have been consumed elsewhere
// by the time that it is delivered: the save that consumes it then says so.
//
// The agent need not be there. It ends with ctx, or with an error.
func (a *Agent) Inbox(ctx context.Context, opts ...InboxOption) iter.Seq2[hawser.Message, error] {
	if a.err != nil {
		return failed[hawser.Message](a.err)
	}
	req := &hawserv1.InboxRequest{Agent: wire.AgentToProto(a.id)}
	for _, opt := range opts {
		opt(req)
	}
	return func(yield func(hawser.Message, error) bool) {
		var generation uint64
		for a.inbox(ctx, req, &generation, yield) {
			breathe(ctx)
		}
	}
}

// inbox delivers messages, and moves the request's place. It reports whether the cluster was
// restored, so that it counts anew and the inbox has to begin again.
func (a *Agent) inbox(
	ctx context.Context, req *hawserv1.InboxRequest, generation *uint64, yield func(hawser.Message, error) bool,
) (restored bool) {
	cl := a.client.readAnywhere("inbox", a.id.String())
	for m, err := range resume(ctx, cl, hawserv1.NewMessagesClient(cl).Inbox, req) {
		if err != nil {
			yield(hawser.Message{}, err)
			return false
		}
		if before := *generation; before != m.GetHeader().GetGeneration() {
			if *generation = m.GetHeader().GetGeneration(); before != 0 {
				req.After = 0
				return true
			}
		}
		for _, message := range m.GetMessages() {
			if req.After = message.GetNumber(); !yield(wire.MessageFromProto(message), nil) {
				return false
			}
		}
	}
	return false
}

// Messages lists the messages of the agent that are not consumed, oldest first, a
// page at a time, and waits for none. An error ends it.
func (a *Agent) Messages(ctx context.Context, opts ...ListOption) iter.Seq2[hawser.Message, error] {
	if a.err != nil {
		return failed[hawser.Message](a.err)
	}
	o := listOptions(opts)
	return list(o, func(limit uint32, token string) ([]hawser.Message, string, error) {
		req := &hawserv1.ListMessagesRequest{Agent: wire.AgentToProto(a.id), Limit: limit, PageToken: token, Read: o.proto()}
		resp, err := hawserv1.NewMessagesClient(a.client.read("messages", a.id.String(), o)).ListMessages(ctx, req)
		return convert(resp.GetMessages(), wire.MessageFromProto), resp.GetNextPageToken(), err
	})
}
