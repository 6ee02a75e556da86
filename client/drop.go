// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// Drop holds the options of [Agent.DropMessage].
type Drop struct {
	// Reason is recorded in the audit log. It has at most 256 bytes.
	Reason string
	// Force drops the message even if the agent has an owner. A save that consumes the message then
	// fails with hawser.ErrMessageGone.
	Force bool
}

// DropMessage removes a message from the agent's inbox without a save. The cluster keeps no copy,
// so read the message first with [Agent.Messages]. The call requires feature level 3.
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
