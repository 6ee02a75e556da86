// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package wire_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// Claim: a reason survives wrapping and the network, and no text counts as one.
func TestStatus_Reasons(t *testing.T) {
	const text = "the inbox is full (10000 messages, 0 bytes); retry when the agent has caught up"
	reworded := &hawser.Error{Code: hawser.CodeOverloaded, Reason: hawser.ReasonInboxFull, Msg: "other words"}
	retried := &hawser.Error{Code: hawser.CodeOverloaded, Err: fmt.Errorf("%w; last attempt: %w", context.DeadlineExceeded, reworded)}
	for sent, want := range map[error]hawser.Reason{
		wire.ToStatus(reworded, wire.Leader{}):                                              hawser.ReasonInboxFull,
		wire.ToStatus(retried, wire.Leader{}):                                               hawser.ReasonInboxFull,
		wire.ToStatus(&hawser.Error{Code: hawser.CodeOverloaded, Msg: text}, wire.Leader{}): "",
	} {
		if got := hawser.ReasonOf(wire.FromStatus(sent)); got != want {
			t.Errorf("%v has the reason %q, want %q", sent, got, want)
		}
	}
}
