// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/twophase"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// Save implements hawserv1.StateServer.
func (s *Service) Save(ctx context.Context, r *hawserv1.SaveRequest) (*hawserv1.SaveResponse, error) {
	b, err := s.open()
	if err != nil {
		return nil, err
	}
	command, id, err := saveCommand(r)
	if err == nil {
		err = s.takeInline(ctx, b, command, r.GetPayload())
	}
	if err != nil {
		return nil, err
	}
	vote, err := voteFromSave(command, r.GetVote())
	if err != nil {
		return nil, err
	}
	kind := id.Kind
	if vote != nil {
		kind = hawser.RequestTxn
	}
	return route(ctx, b, leaderCall[*hawserv1.SaveResponse]{
		request: r, ids: []*hawserv1.RequestID{r.GetRequest()}, kind: kind, unknown: unknownOutcome(id),
		local: func(ctx context.Context, attempt uint32) (*hawserv1.SaveResponse, error) {
			command.Request.Attempt = attempt
			return b.save(ctx, command, vote)
		},
	})
}

// save submits command on this node, or its vote if vote is not nil.
func (b *Backend) save(ctx context.Context, command *history.Save, vote *twophase.VoteTxn) (*hawserv1.SaveResponse, error) {
	if vote != nil {
		return b.stageVote(ctx, vote)
	}
	result, err := b.submit(ctx, command)
	if err != nil {
		return nil, err
	}
	return &hawserv1.SaveResponse{
		Header:   b.headerAfter(result),
		Version:  wire.VersionToProto(result.Version),
		Repeated: result.Repeated,
		Chain:    wire.ChainToProto(result.Chain),
	}, nil
}

// Delete implements hawserv1.StateServer.
func (s *Service) Delete(ctx context.Context, r *hawserv1.DeleteRequest) (*hawserv1.DeleteResponse, error) {
	b, err := s.open()
	if err != nil {
		return nil, err
	}
	agent, err := wire.AgentFromProto(r.GetAgent())
	if err != nil {
		return nil, err
	}
	id, err := wire.RequestFromProto(r.GetRequest(), hawser.RequestDelete, agent, nil)
	if err != nil {
		return nil, err
	}
	return routeWithID(ctx, b, r, id, func(q history.Request) fsm.Command {
		remember := b.Machine.Info().Level >= table.Level2
		return &history.Delete{
			Agent: agent, Request: q, Fence: r.GetFence(), Keep: remember && !r.GetPurge(), Purge: remember && r.GetPurge(),
		}
	}, func(h *hawserv1.Header, result fsm.Result) *hawserv1.DeleteResponse {
		return &hawserv1.DeleteResponse{Header: h, Number: result.Number, Repeated: result.Repeated}
	})
}

// submit proposes c on this node, which believes that it is the leader. It returns a rejection by
// the state machine as the error.
func (b *Backend) submit(ctx context.Context, c fsm.Command) (fsm.Result, error) {
	if err := b.Access.Submit(ctx, c); err != nil {
		return fsm.Result{}, err
	}
	if err := b.checkNewNames(c); err != nil {
		return fsm.Result{}, err
	}
	result, err := b.Proposer.Submit(ctx, c)
	if err != nil {
		return result, err
	}
	return result, result.Err
}

func unknownOutcome(id hawser.RequestID) func(error) error {
	return func(cause error) error { return &hawser.UnknownOutcomeError{RequestID: id, Err: cause} }
}
