// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/cluster/audit"
	"github.com/hawserdb/hawser/cluster/watch"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/twophase"
	"github.com/hawserdb/hawser/internal/rpc/mux"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// streamPollInterval is the interval at which a stream rereads its state even without an event.
// Every change should produce an event, so this is only a safety net against a missed one.
const streamPollInterval = 30 * time.Second

// begunNoticeDelay is the time from the start of a Transact call until the node notifies the
// initiator that the transaction has begun. Most transactions are decided by then, and need only
// one message. A client treats 500 ms of silence as an unresponsive node, so the delay includes the
// time to begin the transaction.
const begunNoticeDelay = 250 * time.Millisecond

// Transact implements hawserv1.TransactionsServer. The leader begins the transaction, and the node
// that received the call streams its progress.
func (s *Service) Transact(r *hawserv1.TransactRequest, stream grpc.ServerStreamingServer[hawserv1.TransactResponse]) error {
	ctx, notifyAt := stream.Context(), time.Now().Add(begunNoticeDelay)
	command, err := beginCommand(r)
	if err != nil {
		return err
	}
	b, err := s.open()
	if err != nil {
		return err
	}
	var begun *hawserv1.TransactResponse
	if !isForwarded(ctx) && !mux.IsMultiplexed(ctx) {
		begun = b.begun(command)
	}
	if begun == nil {
		if begun, err = b.begin(ctx, r, command); err != nil {
			return err
		}
	}
	b.explainAbort(begun)
	if isForwarded(ctx) || hawser.TxnState(begun.GetTransaction().GetState()).Decided() {
		return wire.FromStatus(stream.Send(begun))
	}
	if hawser.TxnState(begun.GetTransaction().GetState()) == hawser.TxnPrepared {
		notifyAt = time.Now() // notify the initiator at once, because the transaction is waiting for the initiator's decision
	}
	return s.streamDecision(stream, command, begun, notifyAt)
}

// explainAbort adds the reasons of served participants for a retry that finds its transaction aborted. It
// ignores errors, because they must not hide the decision.
func (b *Backend) explainAbort(resp *hawserv1.TransactResponse) {
	if hawser.TxnState(resp.GetTransaction().GetState()) != hawser.TxnAborted {
		return
	}
	view, err := b.Machine.View()
	if err != nil {
		return
	}
	defer closeView(view)
	t := wire.TxnFromProto(resp.GetTransaction())
	if view.Txns().ExplainServed(&t) == nil {
		resp.Transaction = wire.TxnToProto(t)
	}
}

// opBeginTxn names the beginning of a transaction in errors.
const opBeginTxn = "begin transaction"

// beginCommand validates r and returns its command.
func beginCommand(r *hawserv1.TransactRequest) (*twophase.BeginTxn, error) {
	id, err := wire.TxnIDFromProto(r.GetId())
	if err != nil {
		return nil, err
	}
	const op = opBeginTxn
	deadline, why := deadlineOf(cmp.Or(r.GetOnceDeadline(), r.GetStep().GetDeadline(), r.GetDeadline()))
	c := &twophase.BeginTxn{ID: id, Manual: r.GetManual(), Deadline: deadline, Generation: r.GetGeneration(), Once: r.GetOnceDeadline() != nil}
	c.Deduplicate = r.GetDeduplicate() && !c.Once
	switch n := len(r.GetParticipants()); {
	case n == 0:
		return nil, invalid(op, id, "the transaction has no participants")
	case n > hawser.MaxParticipants:
		return nil, invalid(op, id, "%d participants, the limit is %d", n, hawser.MaxParticipants)
	case c.Once && r.GetDeadline() != nil:
		return nil, invalid(op, id, "specify either deadline or once_deadline")
	case why != "":
		return nil, invalid(op, id, "%s", why)
	}
	size := 0
	for _, task := range r.GetParticipants() {
		agent, err := wire.AgentFromProto(task.GetAgent())
		if err != nil {
			return nil, err
		}
		size += len(task.GetPayload())
		c.Participants = append(c.Participants, twophase.TxnTask{Agent: agent, Payload: task.GetPayload()})
	}
	if size > hawser.MaxTxnPayload {
		return nil, tooLarge(op, id, "the payloads have %d bytes, the limit is %d", size, hawser.MaxTxnPayload)
	}
	return c, setStep(c, r.GetStep())
}

// begun returns the state of the transaction if this node knows that it has already begun, and
// otherwise nil. It lets the node answer a client's retry without writing a log entry.
func (b *Backend) begun(command *twophase.BeginTxn) *hawserv1.TransactResponse {
	view, err := b.Machine.View()
	if err != nil {
		return nil
	}
	defer closeView(view)
	t, err := view.Txns().Begun(command)
	if err != nil {
		return nil // the caller then proposes the command, and gets the error from the state machine
	}
	return &hawserv1.TransactResponse{Header: b.headerOf(view), Transaction: wire.TxnToProto(t)}
}

// begin begins a transaction on the leader, or finds that it has already begun.
func (b *Backend) begin(ctx context.Context, r *hawserv1.TransactRequest, command *twophase.BeginTxn) (*hawserv1.TransactResponse, error) {
	return route(ctx, b, leaderCall[*hawserv1.TransactResponse]{
		request: r,
		local: func(ctx context.Context, _ uint32) (*hawserv1.TransactResponse, error) {
			result, err := b.beginLocally(ctx, command)
			if err != nil {
				return nil, err
			}
			return &hawserv1.TransactResponse{Header: b.headerAfter(result), Transaction: wire.TxnToProto(*result.Txn)}, nil
		},
		stream: func(ctx context.Context, conn *grpc.ClientConn) (*hawserv1.TransactResponse, error) {
			ctx, cancel := context.WithCancel(ctx) // cancel the stream on return, because only the leader's first message is needed
			defer cancel()
			stream, err := hawserv1.NewTransactionsClient(conn).Transact(ctx, r)
			if err != nil {
				return nil, err
			}
			return stream.Recv()
		},
		unknown: func(cause error) error { return &hawser.UnknownTxnError{ID: command.ID, Err: cause} },
	})
}

// beginLocally returns when a transaction is decided or has a record. This node believes that it is the leader.
func (b *Backend) beginLocally(ctx context.Context, command *twophase.BeginTxn) (fsm.Result, error) {
	if b.Machine.Info().Level < table.Level11 {
		command.Deduplicate = false
		return b.submit(ctx, command)
	}
	if err := b.Access.Submit(ctx, command); err != nil {
		return fsm.Result{}, err
	}
	return b.Coordinator.Begin(ctx, *command, b.submit)
}

// streamDecision streams the state of a transaction until the transaction is decided. If there is
// no decision by the time notifyAt, it sends a message that the transaction has begun. It watches
// only the first participant's events, which include all events of the transaction.
func (s *Service) streamDecision(
	stream grpc.ServerStreamingServer[hawserv1.TransactResponse], command *twophase.BeginTxn, last *hawserv1.TransactResponse, notifyAt time.Time,
) (err error) {
	sent := false
	defer func() {
		if err != nil && !sent { // return an unknown outcome, or the initiator would assume that the transaction never began
			err = &hawser.UnknownTxnError{ID: command.ID, Err: err}
		}
	}()
	ctx := stream.Context()
	b, err := s.open()
	if err != nil {
		return err
	}
	// The leader may have reported that the transaction began before this node applied that entry.
	begun := hawser.Revision(last.GetHeader().GetRevision())
	waiting, cancel := withBudget(ctx, routeBudget)
	defer cancel()
	if err := b.waitForRevision(waiting, begun); err != nil {
		return err
	}
	sub, err := b.Hub.Subscribe(watch.Filter{
		Namespace: command.ID.Namespace, Name: last.GetTransaction().GetParticipants()[0].GetAgent().GetName(),
		Kinds: []hawser.EventKind{hawser.EventTxnPrepared, hawser.EventTxnCommitted, hawser.EventTxnAborted},
	}, begun)
	if err != nil {
		return err
	}
	defer sub.Close()
	changes := notifier{sub: sub, pollInterval: streamPollInterval, txn: command.ID.ID}
	soon, err := changes.next(ctx, time.Until(notifyAt))
	if err != nil {
		return err
	}
	if !soon {
		if err := stream.Send(last); err != nil {
			return wire.FromStatus(err)
		}
		sent = true
	}
	for ; ; soon = false {
		nextView := s.currentView
		if !soon {
			nextView = func() (*Backend, *fsm.View, error) {
				return s.await(ctx, &changes, fsm.Info{Revision: begun, Generation: hawser.Generation(last.GetHeader().GetGeneration())})
			}
		}
		b, view, err := nextView()
		if err != nil {
			return err
		}
		resp, err := b.transaction(view, command.ID, last.GetTransaction().GetAttempt())
		closeView(view)
		if errors.Is(err, hawser.ErrNotFound) { // the transaction finished and was removed before this read
			if changes.event.Kind != hawser.EventTxnAborted {
				return &hawser.UnknownTxnError{ID: command.ID, Err: err}
			}
			resp, err = abortedBy(last, changes.event), nil
		}
		if err != nil {
			return err
		}
		if resp.GetTransaction().GetState() == last.GetTransaction().GetState() {
			continue
		}
		if err := stream.Send(resp); err != nil {
			return wire.FromStatus(err)
		}
		if last = resp; hawser.TxnState(resp.GetTransaction().GetState()).Decided() {
			return nil
		}
	}
}

// abortedBy builds a response from a transaction's abort event. A transaction that is aborted at
// its deadline may be removed immediately, which leaves only the event.
func abortedBy(last *hawserv1.TransactResponse, e hawser.Event) *hawserv1.TransactResponse {
	resp := proto.CloneOf(last)
	resp.Transaction.State, resp.Transaction.Reason = hawserv1.TransactionState(hawser.TxnAborted), e.Reason
	resp.Transaction.Revision, resp.Header.Revision = uint64(e.Revision), uint64(e.Revision)
	return resp
}

// transaction returns the state of one attempt of a transaction.
func (b *Backend) transaction(view *fsm.View, id hawser.TxnID, attempt uint64) (*hawserv1.TransactResponse, error) {
	t, err := view.Txns().Lookup(id)
	if err != nil {
		return nil, err
	}
	if t.Attempt != attempt {
		return nil, twophase.Unknown(id)
	}
	if err := view.Txns().ExplainServed(&t); err != nil {
		return nil, err
	}
	return &hawserv1.TransactResponse{Header: b.headerOf(view), Transaction: wire.TxnToProto(t)}, nil
}

// Participate implements hawserv1.TransactionsServer. It is served locally.
func (s *Service) Participate(r *hawserv1.ParticipateRequest, stream grpc.ServerStreamingServer[hawserv1.ParticipateResponse]) error {
	ctx := stream.Context()
	agent, b, view, err := s.agentView(ctx, r.GetAgent(), nil)
	if err != nil {
		return err
	}
	sub, err := b.Hub.Subscribe(watch.Filter{
		Namespace: agent.Namespace, Name: agent.Name,
		Kinds: []hawser.EventKind{hawser.EventTxnBegun, hawser.EventTxnCommitted, hawser.EventTxnAborted, hawser.EventTxnResolved},
	}, view.Info().Revision)
	if err != nil {
		closeView(view)
		return err
	}
	defer sub.Close()
	var last *hawserv1.ParticipateResponse
	changes := notifier{sub: sub, pollInterval: streamPollInterval}
	for {
		info := view.Info()
		resp, err := b.work(view, agent)
		closeView(view)
		if err != nil {
			return err
		}
		if last == nil || !sameWork(last, resp) {
			if err := stream.Send(resp); err != nil {
				return wire.FromStatus(err)
			}
			last = resp
		}
		changes.busy = resp.GetTurn() != nil
		if b, view, err = s.await(ctx, &changes, info); err != nil {
			return err
		}
	}
}

func (b *Backend) work(view *fsm.View, agent hawser.AgentID) (*hawserv1.ParticipateResponse, error) {
	work, err := view.Txns().Work(agent)
	if err != nil {
		return nil, err
	}
	resp := &hawserv1.ParticipateResponse{Header: b.headerOf(view), Payload: work.Payload, Queued: work.Queued}
	for _, t := range work.Open {
		resp.Open = append(resp.Open, wire.TxnToProto(t))
	}
	if work.Turn != nil {
		resp.Turn = wire.TxnToProto(*work.Turn)
	}
	if work.Head != nil {
		resp.Head = wire.VersionToProto(*work.Head)
	}
	return resp, nil
}

// sameWork reports whether two responses ask the participant for the same work. It ignores the
// votes of other participants.
func sameWork(a, b *hawserv1.ParticipateResponse) bool {
	same := func(x, y *hawserv1.Transaction) bool {
		return x.GetId().GetId() == y.GetId().GetId() && x.GetAttempt() == y.GetAttempt()
	}
	return same(a.GetTurn(), b.GetTurn()) && a.GetHead().GetNumber() == b.GetHead().GetNumber() && slices.EqualFunc(a.GetOpen(), b.GetOpen(), same)
}

// Decide implements hawserv1.TransactionsServer.
func (s *Service) Decide(ctx context.Context, r *hawserv1.DecideRequest) (*hawserv1.DecideResponse, error) {
	id, err := wire.TxnIDFromProto(r.GetId())
	if err == nil {
		err = checkReason("decide", id, r.GetReason(), !r.GetCommit())
	}
	if err != nil {
		return nil, err
	}
	c := &twophase.DecideTxn{ID: id, Commit: r.GetCommit(), Reason: r.GetReason(), Generation: r.GetGeneration(), Attempt: r.GetAttempt()}
	b, err := s.open()
	if err != nil {
		return nil, err
	}
	return route(audit.SourceFor(ctx, c), b, leaderCall[*hawserv1.DecideResponse]{
		request: r, unknown: outcomeUnknown("decide", id.String(), adviceSafeToRetry),
		local: func(ctx context.Context, _ uint32) (*hawserv1.DecideResponse, error) {
			term, err := b.expose(ctx, id)
			if err != nil {
				return nil, err
			}
			result, err := b.submit(ctx, c)
			if err != nil {
				return nil, b.confirmMissing(term, err)
			}
			return &hawserv1.DecideResponse{Header: b.headerAfter(result), Transaction: wire.TxnToProto(*result.Txn)}, nil
		},
	})
}

// Resolve implements hawserv1.TransactionsServer.
func (s *Service) Resolve(ctx context.Context, r *hawserv1.ResolveRequest) (*hawserv1.ResolveResponse, error) {
	id, agent, err := txnParticipant(r.GetId(), r.GetAgent())
	if err == nil {
		err = checkReason("resolve", id, r.GetReason(), true)
	}
	if err != nil {
		return nil, err
	}
	c := &twophase.ResolveTxn{ID: id, Agent: agent, Reason: r.GetReason(), Generation: r.GetGeneration()}
	return executeTxn(ctx, s, r, "resolve", id, c, func(h *hawserv1.Header, t *hawserv1.Transaction) *hawserv1.ResolveResponse {
		return &hawserv1.ResolveResponse{Header: h, Transaction: t}
	})
}

// Forget implements hawserv1.TransactionsServer.
func (s *Service) Forget(ctx context.Context, r *hawserv1.ForgetRequest) (*hawserv1.ForgetResponse, error) {
	id, err := wire.TxnIDFromProto(r.GetId())
	if err != nil {
		return nil, err
	}
	c := &twophase.ForgetTxn{ID: id, Generation: r.GetGeneration()}
	return executeTxn(ctx, s, r, "forget", id, c, func(h *hawserv1.Header, _ *hawserv1.Transaction) *hawserv1.ForgetResponse {
		return &hawserv1.ForgetResponse{Header: h}
	})
}
