// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/inbox"
	"github.com/hawserdb/hawser/fsm/queue"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// These constants limit the delay of a step that was given up for a full inbox, if its agent cannot wait for room.
const minInboxDelay, maxInboxDelay = time.Second, time.Minute

// describeFullInbox returns the error of a save, as a [wire.FullInboxError] if that type applies.
func (b *Backend) describeFullInbox(command *history.Save, cause error) error {
	refusal, ok := errors.AsType[*hawser.Error](cause)
	if !ok || refusal.Reason != hawser.ReasonInboxFull {
		return cause
	}
	i := slices.IndexFunc(command.Emit, func(e inbox.Emission) bool { return e.Agent.String() == refusal.Key })
	if i < 0 || command.Emit[i].Agent == command.Agent {
		return cause
	}
	recipient := command.Emit[i].Agent
	need := inbox.SpaceFor(recipient, command.Emit)
	full := &wire.FullInboxError{
		Err:  refusal,
		Need: &hawserv1.InboxNeed{Agent: recipient.Name, Messages: uint32(need.Messages), Bytes: uint32(need.Bytes)},
	}
	view, err := b.Machine.View()
	if err != nil {
		return full
	}
	defer closeView(view)
	full.HoldsLimit, _ = queue.Index{Tx: view.Tx()}.HoldsLimitOf(command.Agent, recipient) // false after an error; the next refusal checks again
	return full
}

// awaitInbox handles a Postpone call that names a full inbox.
func (s *Service) awaitInbox(ctx context.Context, r *hawserv1.PostponeRequest, agent hawser.AgentID) (*hawserv1.PostponeResponse, error) {
	const op = "postpone"
	recipient, err := hawser.NewAgentID(agent.Namespace, r.GetInbox().GetAgent())
	if err != nil {
		return nil, err
	}
	need := inbox.Space{Messages: uint64(r.GetInbox().GetMessages()), Bytes: uint64(r.GetInbox().GetBytes())}
	switch {
	case r.GetDelay().AsDuration() != 0 || r.GetVoteFailure() != "":
		return nil, invalid(op, agent, "an inbox cannot be combined with a delay or a vote failure")
	case !need.FitsOneSave():
		return nil, invalid(op, agent, "no save sends %d messages of %d bytes; pass the inbox of the save's error unchanged", need.Messages, need.Bytes)
	}
	b, err := s.open()
	if err != nil {
		return nil, err
	}
	return route(ctx, b, leaderCall[*hawserv1.PostponeResponse]{
		request: r, unknown: outcomeUnknown(op, agent.String(), adviceSafeToRetry),
		local: func(ctx context.Context, _ uint32) (*hawserv1.PostponeResponse, error) {
			c := &queue.AwaitInbox{Agent: agent, Fence: r.GetFence(), Recipient: recipient.Name, Need: need, Delay: b.inboxDelay(recipient)}
			result, err := b.submitWait(ctx, c)
			if err != nil {
				return nil, err
			}
			return &hawserv1.PostponeResponse{Header: b.headerAfter(result)}, nil
		},
	})
}

// submitWait submits c. Below feature level 11, it postpones the agent by c.Delay instead.
func (b *Backend) submitWait(ctx context.Context, c *queue.AwaitInbox) (fsm.Result, error) {
	if b.Machine.Info().Level >= table.Level11 {
		return b.submit(ctx, c)
	}
	// Only a claim's first postponement can count a failure, and only with a delay.
	if result, err := b.submit(ctx, &queue.Postpone{Agent: c.Agent, Fence: c.Fence}); err != nil {
		return result, err
	}
	return b.submit(ctx, &queue.Postpone{Agent: c.Agent, Fence: c.Fence, Delay: c.Delay})
}

// inboxDelay returns the time since a recipient's last save, within the limits of the delay. A recipient that has
// stopped therefore causes fewer and fewer repeated steps.
func (b *Backend) inboxDelay(recipient hawser.AgentID) time.Duration {
	view, err := b.Machine.View()
	if err != nil {
		return minInboxDelay
	}
	defer closeView(view)
	head, err := view.Version(recipient, 0)
	if err != nil {
		return minInboxDelay
	}
	return min(max(b.Now().Sub(head.CreatedAt), minInboxDelay), maxInboxDelay)
}
