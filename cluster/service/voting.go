// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"errors"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/cluster/audit"
	"github.com/hawserdb/hawser/cluster/authz"
	"github.com/hawserdb/hawser/cluster/leader/commit"
	"github.com/hawserdb/hawser/cluster/leader/dispatch"
	"github.com/hawserdb/hawser/fsm/queue"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/twophase"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

const (
	opVote = "vote"
	// maxOpenVotes limits the votes from earlier sessions in one attach.
	maxOpenVotes = 1024
)

// ExchangeVotes implements hawserv1.TransactionsServer. A follower relays the call, and never retries it.
func (s *Service) ExchangeVotes(ctx context.Context, r *hawserv1.ExchangeVotesRequest) (*hawserv1.ExchangeVotesResponse, error) {
	id, err := sessionIDOf(ctx, r.GetNamespace(), r.GetSession())
	if err != nil {
		return nil, err
	}
	b, err := s.open()
	if err != nil {
		return nil, err
	}
	conn, err := b.toLeader(ctx)
	if err != nil {
		return nil, err
	}
	if conn != nil {
		return b.relayVotes(ctx, conn, r)
	}
	if err := b.requireMemoryVotes(ctx); err != nil {
		return nil, err
	}
	messages, err := b.Coordinator.Exchange(ctx, commit.Request{
		Session: id, Sequence: r.GetSequence(), Wait: r.GetWait().AsDuration(), Rules: b.Access.Changes,
		Messages: func() ([]commit.Message, error) { return b.voterMessages(ctx, id.Namespace, r) },
	})
	if err != nil {
		return nil, err
	}
	return &hawserv1.ExchangeVotesResponse{Header: b.nodeHeader(), Messages: messages}, nil
}

// requireMemoryVotes returns an error if the cluster's feature level has only stored votes. A new leader may not
// have applied the latest level yet.
func (b *Backend) requireMemoryVotes(ctx context.Context) error {
	if b.Machine.Info().Level >= table.Level11 {
		return nil
	}
	if err := b.linearizable(ctx); err != nil {
		return err
	}
	if level := b.Machine.Info().Level; level < table.Level11 {
		return hawser.Errorf(hawser.CodeUnimplemented, opVote, "",
			"voting sessions need feature level %d, but the cluster is at level %d; use stored votes", table.Level11, level).WithReason(hawser.ReasonFeatureLevel)
	}
	return nil
}

func sessionIDOf(ctx context.Context, namespace string, random []byte) (id commit.SessionID, err error) {
	if len(random) != len(id.Random) {
		return id, hawser.Errorf(hawser.CodeInvalid, opVote, "", "the session's id has %d bytes, expected %d", len(random), len(id.Random))
	}
	id.Namespace, _, err = scopeOf(namespace, "")
	id.Identity = authz.Owner(ctx)
	copy(id.Random[:], random)
	return id, err
}

func (b *Backend) relayVotes(ctx context.Context, conn *grpc.ClientConn, r *hawserv1.ExchangeVotesRequest) (*hawserv1.ExchangeVotesResponse, error) {
	ctx, stop := b.withLeaderChange(ctx)
	defer stop()
	resp, err := hawserv1.NewTransactionsClient(conn).ExchangeVotes(ctx, r)
	if err == nil {
		return answeredBy(b.Self, resp), nil
	}
	if refusal := fromLeader(err); errors.Is(refusal, hawser.ErrUnimplemented) {
		return nil, refusal
	}
	return nil, relayError(err)
}

// voterMessages validates the messages of a request. It rejects the request only if it is malformed, so that
// one agent's problem does not affect the others.
func (b *Backend) voterMessages(ctx context.Context, namespace string, r *hawserv1.ExchangeVotesRequest) ([]commit.Message, error) {
	messages := make([]commit.Message, len(r.GetMessages()))
	for i, m := range r.GetMessages() {
		id, err := subjectOf(namespace, m)
		if err != nil {
			return nil, err
		}
		messages[i] = commit.Message{VoterMessage: m, ID: id}
		switch {
		case m.GetBallot() != nil:
			err = b.acceptBallot(ctx, &messages[i], r.GetInstance())
		case m.GetAttach() != nil:
			messages[i].Refusal, err = b.acceptAttach(ctx, id, m)
		case m.GetDetach() == nil:
			err = invalid(opVote, id, "the message is empty")
		}
		if err != nil {
			return nil, err
		}
	}
	return messages, nil
}

// subjectOf returns the agent or the prefix that a message is about.
func subjectOf(namespace string, m *hawserv1.VoterMessage) (hawser.AgentID, error) {
	if m.GetFence() == 0 && m.GetBallot() == nil {
		return queuePrefixOf(opVote, namespace, m.GetName())
	}
	return hawser.NewAgentID(namespace, m.GetName())
}

// acceptAttach authorizes an attach, and registers a served prefix for votes.
func (b *Backend) acceptAttach(ctx context.Context, id hawser.AgentID, m *hawserv1.VoterMessage) (refusal, err error) {
	if n := len(m.GetAttach().GetOpen()); n > maxOpenVotes {
		return nil, invalid(opVote, id, "%d open votes, the limit is %d", n, maxOpenVotes)
	}
	for _, open := range m.GetAttach().GetOpen() {
		if err := (hawser.TxnID{Namespace: id.Namespace, ID: open.GetTxn()}).Check(); err != nil {
			return nil, err
		}
	}
	if refusal := b.Access.CheckWrite(ctx, id); refusal != nil || m.GetFence() != 0 {
		return refusal, nil
	}
	serve := &queue.Serve{Prefix: id, Votes: true}
	err = b.Dispatcher.Serve(audit.SourceFor(ctx, serve), dispatch.Request{Serve: serve, Submit: b.submit})
	if err != nil && hawser.CodeOf(err).Retry() == hawser.RetryNever {
		return err, nil
	}
	return nil, notExecutedError(err)
}

// acceptBallot validates a ballot, and sets the state of a yes. It turns a yes with a wrong state into a failure.
func (b *Backend) acceptBallot(ctx context.Context, m *commit.Message, instance string) error {
	ballot := m.GetBallot()
	switch ballot.GetKind() {
	case hawserv1.BallotKind_BALLOT_KIND_YES:
	case hawserv1.BallotKind_BALLOT_KIND_NO, hawserv1.BallotKind_BALLOT_KIND_FAILED:
		return checkReason(opVote, m.ID, ballot.GetReason(), true)
	case hawserv1.BallotKind_BALLOT_KIND_UNSPECIFIED:
		fallthrough
	default:
		return invalid(opVote, m.ID, "the ballot is neither a yes, a no nor a failure")
	}
	if ballot.GetPayload() == nil {
		return nil
	}
	err := b.Access.CheckWrite(ctx, m.ID)
	if err == nil {
		m.State, err = b.ballotState(ctx, m.ID, ballot, instance)
	}
	if err != nil {
		m.State = nil
		m.VoterMessage = &hawserv1.VoterMessage{Kind: &hawserv1.VoterMessage_Ballot{Ballot: &hawserv1.Ballot{
			Ask: ballot.GetAsk(), Kind: hawserv1.BallotKind_BALLOT_KIND_FAILED, Reason: wire.Reason("the agent's next state was rejected: " + err.Error()),
		}}}
	}
	return nil
}

// voteInSession passes a yes that has arrived as a save to the coordinator.
func (b *Backend) voteInSession(ctx context.Context, vote *twophase.VoteTxn, m *hawserv1.StagedVote) (*hawserv1.SaveResponse, error) {
	id, err := sessionIDOf(ctx, vote.Agent.Namespace, m.GetSession())
	if err == nil {
		err = b.Access.CheckWrite(ctx, vote.Agent)
	}
	if err != nil {
		return nil, err
	}
	resp := &hawserv1.SaveResponse{Header: b.nodeHeader()}
	if content := vote.State.Content; vote.State.Base == nil { // a lower bound makes the client send its next keyframe in time
		stored := max(int64(content.Parts)-1, 0)*record.PartSize + int64(len(content.Data))
		resp.Chain = wire.ChainToProto(record.Chain{Keyframe: stored})
	}
	resp.Repeated, err = b.Coordinator.VoteWith(id, m.GetAsk(), stateOnly(vote.State))
	return resp, err
}
