// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package wire_test

import (
	"context"
	"fmt"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// Claim: a reason survives wrapping and the network, and only an old node's text counts as one.
func TestStatus_Reasons(t *testing.T) {
	const text = "the inbox is full (10000 messages, 0 bytes); retry when the agent has caught up"
	old, err := status.New(codes.ResourceExhausted, text).WithDetails(&hawserv1.ErrorDetail{Code: uint32(hawser.CodeOverloaded), Message: text})
	if err != nil {
		t.Fatal(err)
	}
	reworded := &hawser.Error{Code: hawser.CodeOverloaded, Reason: hawser.ReasonInboxFull, Msg: "other words"}
	retried := &hawser.Error{Code: hawser.CodeOverloaded, Err: fmt.Errorf("%w; last attempt: %w", context.DeadlineExceeded, reworded)}
	for sent, want := range map[error]hawser.Reason{
		old.Err():                              hawser.ReasonInboxFull,
		wire.ToStatus(reworded, wire.Leader{}): hawser.ReasonInboxFull,
		wire.ToStatus(retried, wire.Leader{}):  hawser.ReasonInboxFull,
		wire.ToStatus(&hawser.Error{Code: hawser.CodeOverloaded, Msg: text}, wire.Leader{}): "",
	} {
		if got := hawser.ReasonOf(wire.FromStatus(sent)); got != want {
			t.Errorf("%v has the reason %q, want %q", sent, got, want)
		}
	}
}
