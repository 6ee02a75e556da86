// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// Drop says why and how [Agent.DropMessage] removes a message.
type Drop struct {
	// Reason goes into the audit trail. It may have 256 bytes.
	Reason string
	// Force drops the message although the agent has an owner. A save that consumes the message then
	// fails with hawser.ErrMessageGone.
	Force bool
}

// DropMessage removes a message from the agent's inbox without a save. The cluster keeps no copy, so read
// the message first with [Agent.Messages].
//
// Errors: hawser.ErrMessageGone if the message is not in the inbox, hawser.ErrBusy while the agent has an
// owner, hawser.ErrOutcomeUnknown; a repetition is harmless. The call needs feature level 3.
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
