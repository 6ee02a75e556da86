// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"errors"
	"slices"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/inbox"
	"github.com/hawserdb/hawser/fsm/queue"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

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
