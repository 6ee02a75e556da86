// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"

	"google.golang.org/protobuf/proto"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// ShowTransaction implements hawserv1.TransactionsServer.
func (s *Service) ShowTransaction(ctx context.Context, r *hawserv1.ShowTransactionRequest) (*hawserv1.ShowTransactionResponse, error) {
	id, err := wire.TxnIDFromProto(r.GetId())
	if err != nil {
		return nil, err
	}
	return queryTxns(ctx, s, r, id, func(q reader) (*hawserv1.ShowTransactionResponse, error) {
		find := q.Txns().Lookup
		if r.GetPast() {
			find = q.Txns().Past
		}
		t, err := find(id)
		if err != nil {
			return nil, err
		}
		if !r.GetPast() && !q.seesTxn(ctx)(t) {
			return nil, q.Txns().NotLogged(id) // a hidden transaction must look like a missing one
		}
		err = q.Txns().ExplainServed(&t)
		q.node.Coordinator.Describe(&t)
		return &hawserv1.ShowTransactionResponse{Header: q.header, Transaction: wire.TxnToProto(t)}, err
	})
}

// ListTransactions implements hawserv1.TransactionsServer.
func (s *Service) ListTransactions(ctx context.Context, r *hawserv1.ListTransactionsRequest) (*hawserv1.ListTransactionsResponse, error) {
	namespace, _, err := scopeOf(r.GetNamespace(), "")
	if err != nil {
		return nil, err
	}
	return queryTxns(ctx, s, r, hawser.TxnID{Namespace: namespace}, func(q reader) (*hawserv1.ListTransactionsResponse, error) {
		list := page{kind: pageTransactions, generation: q.Info().Generation, scope: namespace}
		isVisible, name := q.seesTxn(ctx), func(x hawser.TxnInfo) string { return x.ID.ID }
		isListed := func(x hawser.TxnInfo) bool { return isVisible(x) && (!r.GetOpen() || !x.Done) }
		describe := func(x hawser.TxnInfo) *hawserv1.Transaction {
			q.node.Coordinator.Describe(&x)
			return wire.TxnToProto(x)
		}
		items, next, err := pageOf(list, r.GetPageToken(), r.GetLimit(), func(after string, limit int) ([]hawser.TxnInfo, error) {
			return filterPage(after, limit, func(after string) ([]hawser.TxnInfo, error) { return q.Txns().List(namespace, after, limit) }, name, isListed)
		}, describe, name)
		return &hawserv1.ListTransactionsResponse{Header: q.header, Transactions: items, NextPageToken: next}, err
	})
}

// txnQuery is a request that reads transactions.
type txnQuery interface {
	proto.Message
	GetRead() *hawserv1.ReadOptions
}

// queryTxns is like [query] for the transactions with an ID, or of a namespace if the ID has only that. A
// linearizable read runs on the leader, which first gives those transactions their records.
func queryTxns[R any, P interface {
	*R
	proto.Message
}](ctx context.Context, s *Service, r txnQuery, id hawser.TxnID, read func(reader) (*R, error)) (*R, error) {
	b, err := s.open()
	if err != nil {
		return nil, err
	}
	isStale := r.GetRead().GetConsistency() != hawserv1.Consistency_CONSISTENCY_LINEARIZABLE
	if isStale || b.Machine.Info().Level < table.Level11 {
		resp, err := query(ctx, s, r.GetRead(), read)
		if isStale || b.Machine.Info().Level < table.Level11 { // the read may have revealed a higher level
			return resp, err
		}
	}
	return route(ctx, b, leaderCall[P]{
		request: r, unknown: notExecutedError,
		local: func(ctx context.Context, _ uint32) (P, error) {
			term, err := b.expose(ctx, id)
			if err != nil {
				return nil, err
			}
			resp, err := query(ctx, s, r.GetRead(), read)
			if !b.leadsIn(term) {
				return nil, &hawser.Error{Code: hawser.CodeNotLeader}
			}
			return resp, err
		},
	})
}

// expose calls the coordinator's Expose. Below [table.Level11], every transaction has a record.
func (b *Backend) expose(ctx context.Context, id hawser.TxnID) (term uint64, err error) {
	if b.Machine.Info().Level < table.Level11 {
		return b.Term(), nil
	}
	return b.Coordinator.Expose(ctx, id)
}

// leadsIn reports whether this node is still the leader of a term.
func (b *Backend) leadsIn(term uint64) bool { return b.Leader().ID == b.Self && b.Term() == term }

// confirmMissing returns the error of a command, unless it reports a missing transaction that a later leader
// may have in its memory.
func (b *Backend) confirmMissing(term uint64, err error) error {
	if hawser.ReasonOf(err) == hawser.ReasonUnknownTxn && !b.leadsIn(term) {
		return &hawser.Error{Code: hawser.CodeNotLeader}
	}
	return err
}
