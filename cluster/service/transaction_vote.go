// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"crypto/sha256"
	"errors"

	"google.golang.org/protobuf/proto"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/twophase"
	"github.com/hawserdb/hawser/internal/codec/delta"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// voteFromSave returns the vote that a save request stages, or nil for a plain save.
func voteFromSave(command *history.Save, m *hawserv1.StagedVote) (*twophase.VoteTxn, error) {
	if m == nil {
		return nil, nil //nolint:nilnil // nil means a plain save, as documented
	}
	id := hawser.TxnID{Namespace: command.Agent.Namespace, ID: m.GetTxn()}
	if err := id.Check(); err != nil {
		return nil, err
	}
	if len(command.Effects) > 0 {
		return nil, invalid("save", command.Agent, "a vote cannot finish effects; use a save")
	}
	if command.Expect == nil || command.Force {
		return nil, invalid("save", command.Agent, "a vote must specify the expected version and cannot be forced")
	}
	if command.ReplacesClaimCall() {
		return nil, invalid("save", command.Agent, "a vote cannot end a lease or require an unowned agent")
	}
	if len(command.Consume) > 0 || len(command.Emit) > 0 {
		return nil, invalid("save", command.Agent, "a vote cannot consume or send messages")
	}
	return &twophase.VoteTxn{
		ID: id, Agent: command.Agent, Yes: true, Fence: command.Fence, Quiet: m.GetQuiet(), State: command, Generation: command.Request.Generation,
		Attempt: m.GetAttempt(),
	}, nil
}

// stageVote submits a vote that carries a state. It rebuilds the state first, because a wrong hash
// must be detected before the transaction commits.
func (b *Backend) stageVote(ctx context.Context, vote *twophase.VoteTxn, m *hawserv1.StagedVote) (*hawserv1.SaveResponse, error) {
	if vote.State.Content.Parts == 0 { // a multi-part state was verified on arrival
		if err := b.rebuildVote(ctx, vote.State); err != nil {
			return nil, err
		}
	}
	if len(m.GetSession()) > 0 {
		return b.voteInSession(ctx, vote, m)
	}
	result, err := b.submit(ctx, vote)
	if err != nil {
		return nil, err
	}
	return &hawserv1.SaveResponse{Header: b.headerAfter(result), Repeated: result.Repeated, Chain: wire.ChainToProto(result.Chain)}, nil
}

// rebuildVote applies a vote's delta to its base and checks the hash of the result. A keyframe
// needs no check, because it was verified on arrival. If this node lacks the right base,
// rebuildVote rejects the delta. Otherwise the base might appear before the state machine applies
// the vote, and the delta would be accepted unverified.
func (b *Backend) rebuildVote(ctx context.Context, state *history.Save) error {
	if state.Base == nil {
		return nil
	}
	return b.Gate.Do(ctx, int64(state.Size), func() error {
		view, err := b.Machine.View()
		if err != nil {
			return err
		}
		defer closeView(view)
		release, err := b.Gate.TryReserve(view, hawser.VersionRef{Agent: state.Agent, Number: state.Base.Number}, int64(state.Size))
		if errors.Is(err, hawser.ErrTooLarge) || errors.Is(err, hawser.ErrOverloaded) { // a keyframe is verified as a stream
			return &hawser.Error{Code: hawser.CodeKeyframeNeeded, Op: "vote", Key: state.Agent.String(), Msg: err.Error() + "; send the whole state"}
		}
		if err != nil {
			return err
		}
		defer release()
		base, content, err := view.Materialise(state.Agent, state.Base.Number)
		switch code := hawser.CodeOf(err); {
		case code == hawser.CodeNotFound || code == hawser.CodeVersionGone || code == hawser.CodeCorrupt || err == nil && base.SHA256 != state.Base.SHA256:
			return &hawser.Error{
				Code: hawser.CodeKeyframeNeeded, Op: "vote", Key: state.Agent.String(), Msg: "this node does not have the delta's base version; send the whole state",
			}
		case err != nil:
			return err
		}
		made, err := delta.Apply(content, state.Content.Data, hawser.MaxStateSize)
		if err == nil && hawser.Hash(sha256.Sum256(made)) != state.SHA256 {
			err = &hawser.Error{Code: hawser.CodeCorrupt, Op: "delta", Msg: "the resulting state does not have the declared SHA-256"}
		}
		return payloadError(state, err)
	})
}

// voted returns the response for a vote that an earlier attempt already recorded, or nil.
func (b *Backend) voted(ctx context.Context, vote *twophase.VoteTxn) (*hawserv1.SaveResponse, error) {
	if err := b.linearizable(ctx); err != nil {
		return nil, err
	}
	view, err := b.Machine.View()
	if err != nil {
		return nil, err
	}
	defer closeView(view)
	taken, err := view.Txns().Voted(vote)
	if err != nil || !taken {
		return nil, err
	}
	return &hawserv1.SaveResponse{Header: b.headerOf(view), Repeated: true}, nil
}

// Vote implements hawserv1.TransactionsServer.
func (s *Service) Vote(ctx context.Context, r *hawserv1.VoteRequest) (*hawserv1.VoteResponse, error) {
	id, agent, err := txnParticipant(r.GetId(), r.GetAgent())
	if err != nil {
		return nil, err
	}
	if err := checkReason("vote", id, r.GetReason(), false); err != nil {
		return nil, err
	}
	c := &twophase.VoteTxn{
		ID: id, Agent: agent, Yes: r.GetYes(), Fence: r.GetFence(), Reason: r.GetReason(), Quiet: r.GetQuiet(), Generation: r.GetGeneration(),
		Attempt: r.GetAttempt(),
	}
	return executeTxn(ctx, s, r, "vote", id, c, func(h *hawserv1.Header, t *hawserv1.Transaction) *hawserv1.VoteResponse {
		return &hawserv1.VoteResponse{Header: h, Transaction: t}
	})
}

// ReportFailure implements hawserv1.TransactionsServer.
func (s *Service) ReportFailure(ctx context.Context, r *hawserv1.ReportFailureRequest) (*hawserv1.ReportFailureResponse, error) {
	const op = "report failure"
	id, agent, err := txnParticipant(r.GetId(), r.GetAgent())
	if err == nil {
		err = checkReason(op, id, r.GetReason(), true)
	}
	if err != nil {
		return nil, err
	}
	c := &twophase.ReportFailure{ID: id, Agent: agent, Reason: r.GetReason(), Fence: r.GetFence(), Generation: r.GetGeneration(), Attempt: r.GetAttempt()}
	return executeTxn(ctx, s, r, op, id, c, func(h *hawserv1.Header, _ *hawserv1.Transaction) *hawserv1.ReportFailureResponse {
		return &hawserv1.ReportFailureResponse{Header: h}
	})
}

// Acknowledge implements hawserv1.TransactionsServer.
func (s *Service) Acknowledge(ctx context.Context, r *hawserv1.AcknowledgeRequest) (*hawserv1.AcknowledgeResponse, error) {
	id, agent, err := txnParticipant(r.GetId(), r.GetAgent())
	if err != nil {
		return nil, err
	}
	c := &twophase.AcknowledgeTxn{ID: id, Agent: agent, Committed: r.GetCommitted(), Fence: r.GetFence(), Generation: r.GetGeneration(), Attempt: r.GetAttempt()}
	return executeTxn(ctx, s, r, "acknowledge", id, c, func(h *hawserv1.Header, _ *hawserv1.Transaction) *hawserv1.AcknowledgeResponse {
		return &hawserv1.AcknowledgeResponse{Header: h}
	})
}

// txnParticipant parses the transaction ID and the agent of a call.
func txnParticipant(m *hawserv1.TransactionID, a *hawserv1.Agent) (hawser.TxnID, hawser.AgentID, error) {
	id, err := wire.TxnIDFromProto(m)
	if err != nil {
		return id, hawser.AgentID{}, err
	}
	agent, err := wire.AgentFromProto(a)
	return id, agent, err
}

// executeTxn routes a transaction command to the leader. The state machine deduplicates all such
// commands.
func executeTxn[T proto.Message](
	ctx context.Context, s *Service, r proto.Message, op string, id hawser.TxnID, c fsm.Command, answer func(*hawserv1.Header, *hawserv1.Transaction) T,
) (T, error) {
	return execute(ctx, s, r, op, id.String(), c, func(h *hawserv1.Header, result fsm.Result) T {
		var t *hawserv1.Transaction
		if result.Txn != nil {
			t = wire.TxnToProto(*result.Txn)
		}
		return answer(h, t)
	})
}
