// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"fmt"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// OutcomeState indicates whether a request was executed.
type OutcomeState uint8

const (
	// OutcomeDone means that the request was executed.
	OutcomeDone OutcomeState = iota + 1
	// OutcomeNotDone means that the request was not executed as of the response's revision. An
	// attempt that is still in flight may execute it later.
	OutcomeNotDone
	// OutcomeExpired means that it is too late to determine the outcome.
	OutcomeExpired
)

// String returns "done", "not done" or "expired".
func (s OutcomeState) String() string {
	switch s {
	case OutcomeDone:
		return "done"
	case OutcomeNotDone:
		return "not done"
	case OutcomeExpired:
		return "expired"
	}
	return fmt.Sprintf("outcome %d", uint8(s))
}

// Outcome reports whether a request was executed, and its result.
type Outcome struct {
	State OutcomeState
	// Version is the version that a save, rollback or fork created. It is zero unless State is
	// OutcomeDone.
	Version hawser.Version
	// Number is the version number that the request used up.
	Number uint64
	// Revision and Generation identify the state that the response reflects.
	Revision   hawser.Revision
	Generation hawser.Generation
}

// Outcome returns the outcome of a write whose response was lost, given the id from its
// *hawser.UnknownOutcomeError. It does not execute the write.
func (c *Client) Outcome(ctx context.Context, id hawser.RequestID) (Outcome, error) {
	if id.Kind < hawser.RequestSave || id.Kind > hawser.RequestFork || id.Agent.IsZero() {
		return Outcome{}, &hawser.Error{Code: hawser.CodeInvalid, Op: "outcome", Msg: "the request id is of no kind that this client knows"}
	}
	return c.outcome(ctx, id)
}

func (c *Client) outcome(ctx context.Context, id hawser.RequestID) (Outcome, error) {
	req := &hawserv1.OutcomeRequest{
		Agent: wire.AgentToProto(id.Agent), Request: wire.RequestToProto(id, 0),
		Kind: hawserv1.RequestKind(id.Kind), ExpectVersion: id.Expect,
	}
	resp, err := hawserv1.NewStateClient(c.read("outcome", id.Agent.String(), readOptions{})).Outcome(ctx, req)
	if err != nil {
		return Outcome{}, err
	}
	out := Outcome{
		Version: wire.VersionFromProto(resp.GetVersion()), Number: resp.GetNumber(),
		Revision:   hawser.Revision(resp.GetHeader().GetRevision()),
		Generation: hawser.Generation(resp.GetHeader().GetGeneration()),
	}
	switch resp.GetOutcome() {
	case hawserv1.OutcomeResponse_OUTCOME_DONE:
		out.State = OutcomeDone
	case hawserv1.OutcomeResponse_OUTCOME_NOT_DONE:
		out.State = OutcomeNotDone
	case hawserv1.OutcomeResponse_OUTCOME_EXPIRED:
		out.State = OutcomeExpired
	case hawserv1.OutcomeResponse_OUTCOME_UNSPECIFIED:
		return Outcome{}, unknownAnswer("outcome", id.Agent)
	default:
		return Outcome{}, unknownAnswer("outcome", id.Agent)
	}
	out.Number = max(out.Number, out.Version.Number)
	return out, nil
}

func unknownAnswer(op string, agent hawser.AgentID) error {
	return &hawser.Error{
		Code: hawser.CodeInternal, Op: op, Key: agent.String(),
		Msg: "the node's answer is not one that this client knows; use a newer client",
	}
}
