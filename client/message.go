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

// MessageOption is an option of [Sender.Send], [Client.Send] and [Emit].
type MessageOption interface{ applyMessage(o *messageOptions) }

type messageOptions struct {
	labels map[string]string
	create bool
	tags   []string          // of the agent that the message creates
	id     *hawser.MessageID // used only by Send
	first  bool              // true if the id has not been sent before
}

type messageOption func(o *messageOptions)

func (f messageOption) applyMessage(o *messageOptions) { f(o) }

// WithMessageID retries a Send whose outcome is unknown, from any process. Pass the id from its
// *hawser.UnknownMessageError, and the same agent, labels and payload. The message is not
// duplicated. hawser.ErrRequestExpired means that it is too late to determine the outcome.
// hawser.ErrRequestMismatch means that the message was not sent and never will be. [Emit] ignores
// this option.
func WithMessageID(id hawser.MessageID) MessageOption {
	return messageOption(func(o *messageOptions) { o.id, o.first = &id, false })
}

// WithNewMessageID sends a message for the first time under an id that the caller chose. Any
// process that knows the id can retry the send with [WithMessageID]. The id's session must be open;
// see [Client.OpenSession].
func WithNewMessageID(id hawser.MessageID) MessageOption {
	return messageOption(func(o *messageOptions) { o.id, o.first = &id, true })
}

// CreateRecipient creates the recipient if it does not exist, atomically with the message. Its first
// version has an empty state and the given tags, which stay until a save replaces them; see [Tags]. An
// existing agent keeps its tags. Repeated options accumulate. Below feature level 11, a message with tags
// fails with hawser.ErrUnimplemented.
func CreateRecipient(tags ...string) MessageOption {
	tags = slices.Clone(tags)
	return messageOption(func(o *messageOptions) { o.create, o.tags = true, append(o.tags, tags...) })
}

// emission is a message that a save sends.
type emission struct {
	agent   string
	labels  map[string]string
	payload []byte
	create  bool
	tags    []string
	// answers is set for an answer to a question, which is dropped if the recipient no longer
	// exists.
	answers bool
	// question is the id of the question that the message asks, and withdraw that of the one that it withdraws.
	question, withdraw string
}

// Consume removes the messages with the given numbers from the agent's inbox, atomically with the
// save. The whole save fails with hawser.ErrMessageGone if a message was already consumed, and with
// hawser.ErrInvalid if it never existed. A save consumes at most hawser.MaxConsumed messages.
// Repeated options accumulate.
func Consume(numbers ...uint64) SaveOption {
	return saveOption(func(o *saveOptions) { o.consume = append(o.consume, numbers...) })
}

// Emit sends a message to an agent in the same namespace, atomically with the save. A retry of the
// save does not duplicate the message. The whole save fails with hawser.ErrNotFound if the
// recipient has neither a version nor an owner, and with hawser.ErrOverloaded if its inbox is full.
// A save sends at most hawser.MaxEmitted messages, with hawser.MaxEmittedBytes in total. The
// payload is not retained after the save returns.
func Emit(agent string, payload []byte, opts ...MessageOption) SaveOption {
	var m messageOptions
	for _, opt := range opts {
		opt.applyMessage(&m)
	}
	return saveOption(func(o *saveOptions) {
		o.emit = append(o.emit, emission{agent: agent, labels: m.labels, payload: payload, create: m.create, tags: m.tags})
	})
}

func (o *saveOptions) emissions(namespace string) []*hawserv1.Emission {
	var emissions []*hawserv1.Emission
	for _, e := range o.emit {
		to, err := hawser.NewAgentID(namespace, e.agent)
		if err != nil {
			to = hawser.AgentID{Namespace: namespace, Name: e.agent} // keep the invalid name, so that wire.CheckEmissions reports it later
		}
		emissions = append(emissions, wire.GuardQuestion(&hawserv1.Emission{
			Agent: wire.AgentToProto(to), Labels: wire.GuardMessageLabels(e.labels, e.tags), Payload: e.payload, Create: e.create, Tags: e.tags,
			Question: e.question, Withdraw: e.withdraw,
		}))
	}
	return emissions
}

// Unstarted lists the agents below prefix that have saved no state but have messages from other agents,
// in name order. An agent is listed at least once for each sender. An agent without a version is also listed
// for messages that no agent has sent. The list examines every inbox below prefix.
func (c *Client) Unstarted(ctx context.Context, prefix string, opts ...ListOption) iter.Seq2[hawser.Unstarted, error] {
	prefix, err := hawser.NewPrefix(prefix)
	if err != nil {
		return errorSeq[hawser.Unstarted](err)
	}
	o := listOptions(opts)
	return list(o, func(limit uint32, token string) ([]hawser.Unstarted, string, error) {
		req := &hawserv1.ListUnstartedRequest{Namespace: c.cfg.Namespace, Prefix: prefix, Limit: limit, PageToken: token, Read: o.proto()}
		resp, err := hawserv1.NewMessagesClient(c.read("unstarted agents", prefix, o)).ListUnstarted(ctx, req)
		return convert(resp.GetUnstarted(), unstartedFromProto), resp.GetNextPageToken(), err
	})
}

func unstartedFromProto(m *hawserv1.Unstarted) hawser.Unstarted {
	id := hawser.AgentID{Namespace: m.GetAgent().GetNamespace(), Name: m.GetAgent().GetName()}
	return hawser.Unstarted{Agent: id, Tags: m.GetTags(), Sender: m.GetSender(), SenderPurged: m.GetSenderPurged()}
}

// WithoutMessages omits the inbox from a restore.
func WithoutMessages() RestoreOption {
	return restoreOption(func(o *readOptions) { o.noMessages = true })
}

type restoreOption func(o *readOptions)

func (f restoreOption) applyRestore(o *readOptions) { f(o) }
