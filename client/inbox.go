// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"iter"
	"slices"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// InboxOption is an option of [Agent.Inbox].
type InboxOption func(r *hawserv1.InboxRequest)

// AfterMessage starts delivery after the message with the given number.
func AfterMessage(number uint64) InboxOption {
	return func(r *hawserv1.InboxRequest) { r.After = number }
}

// onlyAnswers makes [Agent.Inbox] deliver only the answers to questions.
func onlyAnswers(r *hawserv1.InboxRequest) { r.Answers = true }

// Inbox yields the agent's unconsumed messages, oldest first, and then new messages as they arrive.
// If the connection breaks, it resumes on another node. Each call yields a message once; other
// calls yield it again until a save consumes it. A yielded message may already have been consumed
// elsewhere, in which case a save that consumes it fails. After a rollback to a cut, delivery starts
// again at the oldest message.
//
// A loop that ends at its first message downloads only that message.
//
// The agent need not exist. Inbox stops when ctx ends or an error occurs.
func (a *Agent) Inbox(ctx context.Context, opts ...InboxOption) iter.Seq2[hawser.Message, error] {
	if a.err != nil {
		return errorSeq[hawser.Message](a.err)
	}
	req := &hawserv1.InboxRequest{Agent: wire.AgentToProto(a.id)}
	for _, opt := range opts {
		opt(req)
	}
	return func(yield func(hawser.Message, error) bool) {
		var epoch inboxEpoch
		req.Limit = 1
		for a.inbox(ctx, req, &epoch, yield) {
		}
	}
}

// inboxEpoch identifies a period in which no message enters an inbox below its highest number. A restore
// of the cluster or a rollback to a cut ends the period.
type inboxEpoch struct{ generation, rolledBack uint64 }

// inbox yields messages and advances req.After. It reports whether delivery must continue with a new stream:
// after the end of the epoch, or after the first message of a request with a limit.
func (a *Agent) inbox(
	ctx context.Context, req *hawserv1.InboxRequest, epoch *inboxEpoch, yield func(hawser.Message, error) bool,
) (continues bool) {
	cl := a.client.readAnywhere("inbox", a.id.String())
	for m, err := range resume(ctx, cl, hawserv1.NewMessagesClient(cl).Inbox, req) {
		if err != nil {
			yield(hawser.Message{}, err)
			return false
		}
		now := inboxEpoch{m.GetHeader().GetGeneration(), m.GetRolledBack()}
		if before := *epoch; before.generation != now.generation || before.rolledBack < now.rolledBack {
			if *epoch = now; before.generation != 0 {
				req.After = 0
				sleepJitter(ctx)
				return true
			}
		}
		for _, message := range m.GetMessages() {
			if req.After = message.GetNumber(); !yield(wire.MessageFromProto(message), nil) {
				return false
			}
		}
		if req.GetLimit() > 0 && len(m.GetMessages()) > 0 {
			req.Limit = 0
			return true
		}
	}
	return false
}

// Messages lists the agent's unconsumed messages, oldest first, one page at a time. It does not
// wait for new messages. The iteration stops at the first error.
func (a *Agent) Messages(ctx context.Context, opts ...ListOption) iter.Seq2[hawser.Message, error] {
	if a.err != nil {
		return errorSeq[hawser.Message](a.err)
	}
	return a.messages(ctx, listOptions(opts), messageFilter{})
}

// messageFilter selects the messages of a list. The zero value selects all.
type messageFilter struct {
	after       uint64
	onlyAnswers bool
}

func (a *Agent) messages(ctx context.Context, o readOptions, f messageFilter) iter.Seq2[hawser.Message, error] {
	return list(o, func(limit uint32, token string) ([]hawser.Message, string, error) {
		req := &hawserv1.ListMessagesRequest{Agent: wire.AgentToProto(a.id), Limit: limit, PageToken: token, Read: o.proto(), After: f.after, Answers: f.onlyAnswers}
		resp, err := hawserv1.NewMessagesClient(a.client.read("messages", a.id.String(), o)).ListMessages(ctx, req)
		messages := slices.DeleteFunc(resp.GetMessages(), func(m *hawserv1.Message) bool { return m.GetNumber() <= f.after }) // an older node ignores After
		return convert(messages, wire.MessageFromProto), resp.GetNextPageToken(), err
	})
}

// Drop holds the options of [Agent.DropMessage].
type Drop struct {
	// Reason is recorded in the audit log. It has at most 256 bytes.
	Reason string
	// Force drops the message even if the agent has an owner. A save that consumes the message then
	// fails with hawser.ErrMessageGone.
	Force bool
}

// DropMessage removes a message from the agent's inbox without a save. Only a cut may keep a copy,
// so read the message first with [Agent.Messages].
//
// Errors: hawser.ErrMessageGone if the message is not in the inbox, hawser.ErrBusy while the agent
// has an owner, and hawser.ErrOutcomeUnknown, after which it is safe to retry.
func (a *Agent) DropMessage(ctx context.Context, number uint64, d Drop) error {
	if a.err != nil {
		return a.err
	}
	req := &hawserv1.DropMessageRequest{
		Agent: wire.AgentToProto(a.id), Number: number, Reason: d.Reason, Force: d.Force, Generation: a.client.generation.Load(),
	}
	_, err := hawserv1.NewMessagesClient(a.client.change("drop message", a.id.String())).DropMessage(ctx, req)
	return err
}
