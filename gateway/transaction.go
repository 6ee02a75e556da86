// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/app/jsonview"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

type transactRequest struct {
	space
	lasting
	Wait millis `header:"Decision-Wait" doc:"for a transaction with an id: the milliseconds after which the node responds with the undecided transaction; repeat the request to wait longer. Nodes before 0.9.0 ignore it"`
	Txn  struct {
		ID           string         `json:"id,omitempty" doc:"letters, digits, '-', '_' and '.'; the same id and deadline identify the same transaction"`
		Deadline     time.Time      `json:"deadline,omitzero" doc:"a time on the cluster's clock, at most 10 minutes ahead; required with id, unless once is set"`
		Once         bool           `json:"once,omitempty" doc:"let the id commit at most once while the transaction log has the commit; a repeat gets the first commit, whatever its deadline"`
		Participants []participates `json:"participants" required:"true" doc:"1 to 64 agents; the owner of each agent votes"`
		Step         *txnStep       `json:"step,omitempty" doc:"let the transaction commit once in all repeats of a step. A repeat has a new id, and gets the first commit with the id of that commit; needs feature level 11"`
	} `body:"json"`
}

// txnStep is the place of a transaction in an agent's step.
type txnStep struct {
	Agent      string         `json:"agent" required:"true" exact:"true" doc:"the agent whose step begins the transaction; it must have a version, and need not take part"`
	Namespace  string         `json:"namespace,omitempty" doc:"the agent's namespace; default: that of the transaction"`
	Fence      jsonview.Fence `json:"fence" required:"true" doc:"the fence of the claim under which the step runs"`
	After      uint64         `json:"after" required:"true" doc:"the newest version of the agent that the caller knows; the request fails with conflict if a later save has ended the step"`
	Scope      string         `json:"scope" required:"true" doc:"text that is equal in each repeat, such as the numbers of the messages that the step has taken"`
	Occurrence uint64         `json:"occurrence,omitempty" doc:"the number of transactions with equal participants and payloads that precede this one in its scope"`
}

// applyTo returns the context for the request's transaction.
func (in *transactRequest) applyTo(ctx context.Context) (context.Context, error) {
	ctx = wire.ReusingID(ctx)
	step := in.Txn.Step
	if step == nil {
		return ctx, nil
	}
	agent, err := hawser.NewAgentID(cmp.Or(step.Namespace, in.client.Namespace()), step.Agent)
	if err != nil {
		return nil, fmt.Errorf("step: %w", err)
	}
	return wire.WithStep(ctx, wire.Step{Agent: agent, Fence: uint64(step.Fence), After: step.After, Scope: step.Scope, Occurrence: step.Occurrence}), nil
}

type participates struct {
	Agent string `json:"agent" required:"true" exact:"true"`
	jsonview.Payload
}

// transact starts a transaction and responds when it is decided, or at the end of the request's wait.
func (s *Server) transact(ctx context.Context, in *transactRequest) (*jsonview.Transaction, error) {
	if !in.Txn.Once && (in.Txn.ID == "") != in.Txn.Deadline.IsZero() {
		return nil, invalid("transaction", "specify id and deadline together, or id and once: the cluster needs them to recognize a retry")
	}
	ctx, err := in.applyTo(ctx)
	if err != nil {
		return nil, err
	}
	ctx, end := s.untilClosing(ctx)
	defer end()
	ctx, stop := s.limitWait(ctx, in)
	defer stop()
	t, err := in.client.Transact(ctx, client.Txn{
		ID: in.Txn.ID, Deadline: in.Txn.Deadline, Once: in.Txn.Once,
		Participants: jsonview.All(in.Txn.Participants, func(p participates) client.TxnTask {
			return client.TxnTask{Agent: p.Agent, Payload: p.Data()}
		}),
	})
	if last, ok := errors.AsType[undecidedError](context.Cause(ctx)); ok && errors.Is(err, context.Canceled) {
		t, err = last.TxnInfo, nil
	}
	return new(jsonview.OfTransaction(t)), err
}

// undecidedError ends the wait for a decision. It holds the transaction's last known state.
type undecidedError struct{ hawser.TxnInfo }

func (undecidedError) Error() string {
	return "the transaction is undecided at the end of Decision-Wait"
}

// repeatMargin is the time that a caller gets to repeat its request before the deadline. Afterwards the
// cluster may have removed the transaction, and the repeat would not learn the decision.
const repeatMargin = time.Second

// limitWait returns a context that ends with an undecidedError if a read finds the transaction undecided after the
// request's wait. A node without a quorum cannot make that read, so its silence sends the caller elsewhere.
func (s *Server) limitWait(ctx context.Context, in *transactRequest) (_ context.Context, stop func()) {
	if in.Wait == 0 || in.Txn.ID == "" {
		return ctx, func() {}
	}
	ctx, cancel := context.WithCancelCause(ctx)
	id := hawser.TxnID{Namespace: in.client.Namespace(), ID: in.Txn.ID}
	show := &hawserv1.ShowTransactionRequest{Id: wire.TxnIDToProto(id), Read: &hawserv1.ReadOptions{}}
	var check sync.WaitGroup
	check.Go(func() {
		for wait := time.Duration(in.Wait); async.Sleep(ctx, wait); wait *= 2 {
			resp, err := s.transactions.ShowTransaction(ctx, show)
			t := wire.TxnFromProto(resp.GetTransaction())
			if err != nil || t.State != hawser.TxnPending { // the transaction may not have begun yet
				continue
			}
			if t.DeadlineAt.Sub(resp.GetHeader().GetMachineTime().AsTime()) > repeatMargin {
				cancel(undecidedError{t})
			}
			return
		}
	})
	return ctx, func() {
		cancel(nil)
		check.Wait()
	}
}

type txnRequest struct {
	space
	ID string `path:"id"`
}

type abortRequest struct {
	txnRequest
	Reason string `query:"reason" doc:"human-readable reason"`
}

func (s *Server) abortTxn(ctx context.Context, in *abortRequest) (*jsonview.Transaction, error) {
	t, err := in.client.AbortTxn(ctx, in.ID, in.Reason)
	return new(jsonview.OfTransaction(t)), err
}

type resolveTxnRequest struct {
	txnRequest
	Resolution struct {
		Agent  string `json:"agent" required:"true" exact:"true" doc:"the participant that is permanently gone"`
		Reason string `json:"reason" schema:"required" doc:"how the participant's part of the transaction was handled"`
	} `body:"json"`
}

// resolveTxn acknowledges a decision on behalf of a participant that has no owner.
func (s *Server) resolveTxn(ctx context.Context, in *resolveTxnRequest) (*jsonview.Transaction, error) {
	if strings.TrimSpace(in.Resolution.Reason) == "" {
		return nil, invalid("reason", "is missing: describe how the agent's part of the transaction was handled")
	}
	t, err := in.client.ResolveTxn(ctx, in.ID, in.Resolution.Agent, in.Resolution.Reason)
	return new(jsonview.OfTransaction(t)), err
}

type txnsAnswer struct {
	Transactions []jsonview.Transaction `json:"transactions"`
	Next         string                 `json:"next" doc:"token for the next page; empty on the last page"`
}

func viewTxn(t *hawserv1.Transaction) jsonview.Transaction {
	return jsonview.OfTransaction(wire.TxnFromProto(t))
}

type txnsRequest struct {
	listRequest
	Open bool `query:"open" doc:"only transactions that wait for a vote, a decision or an acknowledgement"`
}

func (s *Server) txns(ctx context.Context, in *txnsRequest) (*txnsAnswer, error) {
	if in.Open {
		resp, err := callNode(ctx, s.transactions.ListTransactions, &hawserv1.ListTransactionsRequest{
			Namespace: in.client.Namespace(), Limit: uint32(in.size()), PageToken: in.Page, Read: in.Consistency.proto(), Open: true,
		})
		return &txnsAnswer{jsonview.All(resp.GetTransactions(), viewTxn), resp.GetNextPageToken()}, err
	}
	next := in.Page
	found, err := collect(in.client.Txns(ctx, in.listOptions(in.paged, &next)...), jsonview.OfTransaction)
	return &txnsAnswer{found, next}, err
}

type dutiesRequest struct {
	named
	Wait millis `query:"wait_ms" doc:"how long to wait for a vote request or a decision, up to 60000"`
}

// dutiesAnswer lists the votes and acknowledgements that transactions need from an agent.
type dutiesAnswer struct {
	Turn *jsonview.Transaction `json:"turn,omitempty" doc:"the transaction that the agent must vote on now; omitted if there is none"`
	jsonview.Payload
	Head    uint64                 `json:"head" doc:"the number of the agent's newest version, on which the next state is based; 0 for none"`
	Decided []jsonview.Transaction `json:"decided" doc:"decisions that the agent has not acknowledged, oldest first"`
	Queued  uint64                 `json:"queued,omitempty" doc:"the number of the agent's undecided transactions"`
}

// duties returns an agent's pending vote and acknowledgements, and waits if there are none.
func (s *Server) duties(ctx context.Context, in *dutiesRequest) (*dutiesAnswer, error) {
	return poll(ctx, s, in.Wait, func(waiting context.Context) (*dutiesAnswer, error) { return s.awaitDuties(ctx, waiting, in.id) })
}

// awaitDuties waits until an agent has a vote to cast or a decision to acknowledge, and returns
// these duties. It stops waiting when the context waiting is done.
func (s *Server) awaitDuties(ctx, waiting context.Context, id hawser.AgentID) (*dutiesAnswer, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := s.transactions.Participate(ctx, &hawserv1.ParticipateRequest{Agent: wire.AgentToProto(id)})
	if err != nil {
		return nil, err
	}
	m, err := stream.Recv() // the first response is immediate, and may be empty
	if err != nil {
		return nil, err
	}
	defer context.AfterFunc(waiting, cancel)()
	for {
		out := viewDuties(m, id)
		if out.Turn != nil || len(out.Decided) > 0 || waiting.Err() != nil {
			return out, nil
		}
		next, err := stream.Recv()
		if err != nil && waiting.Err() != nil {
			return out, nil
		}
		if err != nil {
			return nil, err
		}
		m = next
	}
}

func viewDuties(m *hawserv1.ParticipateResponse, id hawser.AgentID) *dutiesAnswer {
	out := &dutiesAnswer{Head: m.GetHead().GetNumber(), Decided: jsonview.All(m.GetOpen(), viewTxn), Queued: m.GetQueued()}
	turn := wire.TxnFromProto(m.GetTurn())
	voted := slices.ContainsFunc(turn.Participants, func(p hawser.TxnParticipant) bool { return p.Agent == id && p.Vote != hawser.VoteNone })
	if m.GetTurn() != nil && !turn.State.Decided() && !voted {
		out.Turn, out.Payload = new(jsonview.OfTransaction(turn)), jsonview.OfPayload(m.GetPayload())
	}
	return out
}

// inTxn names a transaction of an agent.
type inTxn struct {
	named
	Txn        string `query:"txn" required:"true" doc:"the transaction's id"`
	TxnAttempt uint64 `query:"attempt" doc:"the transaction's attempt, if it has one; the request then cannot affect a later transaction with the same id"`
}

func (in *inTxn) txnID() *hawserv1.TransactionID {
	return wire.TxnIDToProto(hawser.TxnID{Namespace: in.id.Namespace, ID: in.Txn})
}

type voteStateRequest struct {
	inTxn
	writing
	carrying
	tagging
	Acknowledges bool          `query:"acknowledges" doc:"whether the agent has work to do after the decision, and will acknowledge the decision"`
	Instance     string        `header:"Hawser-Instance" doc:"name of the voting process"`
	Labels       labels        `header:"Hawser-Label" doc:"key=value, both percent-encoded; repeatable"`
	Schema       string        `header:"Hawser-Schema" doc:"schema of the state, for later readers"`
	ContentType  string        `header:"Content-Type" doc:"media type of the state; returned when the state is restored"`
	Session      votingSession `query:"session" doc:"answer an ask of this voting session, with a state that is too large for POST /v1/votes; If-Match is then the vote's base"`
	Ask          uint64        `query:"ask" doc:"the number of that ask"`
	State        []byte        `body:"state"`
}

// voteState votes yes, with the state that the agent gets if the transaction commits.
func (s *Server) voteState(ctx context.Context, in *voteStateRequest) (*nothing, error) {
	a := in.agent()
	if in.Ask != 0 {
		ctx = wire.WithAsk(ctx, in.Session[:], in.Ask)
	}
	err := in.perform(ctx, s, hawser.RequestTxn, a, func(writes []client.WriteOption) error {
		options := withWrites(writes, client.Labels(in.Labels), contentType(in.ContentType), client.Schema(in.Schema), client.ReadBase(), client.TxnAttempt(in.TxnAttempt))
		return a.VoteYes(ctx, in.Txn, in.State, !in.Acknowledges, in.withTags(options)...)
	})
	return nil, lateVoteError(err)
}

// lateVoteError replaces the unknown outcome of a retried vote with the rejection of the retry, if the
// transaction has ended. No later retry could reveal whether an earlier attempt was counted, so the
// voter must read the decision instead.
func lateVoteError(err error) error {
	unknown, ok := errors.AsType[*hawser.UnknownOutcomeError](err)
	if !ok {
		return err
	}
	if code := hawser.CodeOf(unknown.Err); code == hawser.CodeRefused || code == hawser.CodeNotFound {
		return unknown.Err
	}
	return err
}

type voteRequest struct {
	inTxn
	Fence jsonview.Fence `header:"Hawser-Fence" doc:"the fence of the claim under which the agent votes"`
	Vote  struct {
		Yes          bool `json:"yes,omitempty" doc:"vote yes and leave the state unchanged; a no vote needs a reason"`
		Acknowledges bool `json:"acknowledges,omitempty" doc:"whether the agent has work to do after the decision, and will acknowledge the decision"`
		reason
	} `body:"json"`
}

// vote casts a vote that does not change the agent's state.
func (s *Server) vote(ctx context.Context, in *voteRequest) (*nothing, error) {
	if !in.Vote.Yes && in.Vote.Reason == "" {
		return nil, invalid("vote", "a no vote needs a reason, which is shown to the other participants")
	}
	_, err := callNode(ctx, s.transactions.Vote, &hawserv1.VoteRequest{
		Id: in.txnID(), Agent: wire.AgentToProto(in.id), Yes: in.Vote.Yes, Reason: in.Vote.Reason, Fence: uint64(in.Fence), Quiet: in.Vote.Yes && !in.Vote.Acknowledges,
		Generation: uint64(s.client.Generation()), Attempt: in.TxnAttempt,
	})
	return nil, err
}

type voteFailureRequest struct {
	inTxn
	Fence   jsonview.Fence `header:"Hawser-Fence" doc:"the fence of the claim under which the agent votes"`
	Failure struct {
		Reason string `json:"reason" required:"true" doc:"the participant's last error, as one line of at most 256 bytes"`
	} `body:"json"`
}

// reportFailure records why an agent cannot vote yet, so that a timeout can name the cause.
func (s *Server) reportFailure(ctx context.Context, in *voteFailureRequest) (*nothing, error) {
	_, err := callNode(ctx, s.transactions.ReportFailure, &hawserv1.ReportFailureRequest{
		Id: in.txnID(), Agent: wire.AgentToProto(in.id), Reason: in.Failure.Reason, Fence: uint64(in.Fence),
		Generation: uint64(s.client.Generation()), Attempt: in.TxnAttempt,
	})
	return nil, err
}

type acknowledgeRequest struct {
	inTxn
	Committed bool           `query:"committed" doc:"whether the agent committed; the request is rejected if this differs from the decision"`
	Fence     jsonview.Fence `header:"Hawser-Fence" doc:"the fence of the claim under which the agent acts"`
}

// acknowledge records that an agent has applied a transaction's decision.
func (s *Server) acknowledge(ctx context.Context, in *acknowledgeRequest) (*nothing, error) {
	_, err := callNode(ctx, s.transactions.Acknowledge, &hawserv1.AcknowledgeRequest{
		Id: in.txnID(), Agent: wire.AgentToProto(in.id), Committed: in.Committed, Fence: uint64(in.Fence), Generation: uint64(s.client.Generation()),
		Attempt: in.TxnAttempt,
	})
	return nil, err
}
