// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"context"
	"math"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/app/jsonview"
)

type decisionsRequest struct {
	listRequest
	Since time.Time `query:"since" doc:"only decisions since this time, such as 2026-01-31T08:00:00Z"`
	Until time.Time `query:"until" doc:"only decisions up to this time"`
	Agent string    `query:"agent" doc:"only transactions with this participant"`

	NewestFirst bool   `query:"newest_first" doc:"reverse the order; with this parameter, outcome or id_contains, a page may be short or empty although more pages follow"`
	Outcome     string `query:"outcome" enum:"COMMITTED,ABORTED" doc:"only decisions with this outcome"`
	IDContains  string `query:"id_contains" doc:"only transactions whose id contains this text"`
}

func (s *Server) decisions(ctx context.Context, in *decisionsRequest) (*txnsAnswer, error) {
	if in.NewestFirst || in.Outcome != "" || in.IDContains != "" {
		return s.searchDecisions(ctx, in)
	}
	next := in.Page
	filter := client.TxnFilter{Since: in.Since, Until: in.Until, Agent: in.Agent}
	found, err := collect(in.client.TxnLog(ctx, filter, in.listOptions(in.paged, &next)...), jsonview.OfTransaction)
	return &txnsAnswer{found, next}, err
}

// searchDecisions returns a single page of the node, so that a search without matches takes bounded time.
func (s *Server) searchDecisions(ctx context.Context, in *decisionsRequest) (*txnsAnswer, error) {
	req := &hawserv1.ListDecisionsRequest{
		Namespace: in.client.Namespace(), Limit: uint32(in.size()), PageToken: in.Page, Read: in.Consistency.proto(),
		Since: timestamppb.New(in.Since), Agent: in.Agent, NewestFirst: in.NewestFirst, IdContains: in.IDContains,
	}
	if !in.Until.IsZero() {
		if in.Until.Before(in.Since) {
			return nil, invalid("until", "the period ends before it starts")
		}
		req.Until = timestamppb.New(in.Until)
	}
	switch in.Outcome {
	case "":
	case hawser.TxnCommitted.String():
		req.Outcome = hawserv1.TransactionState_TRANSACTION_STATE_COMMITTED
	case hawser.TxnAborted.String():
		req.Outcome = hawserv1.TransactionState_TRANSACTION_STATE_ABORTED
	default:
		return nil, invalid("outcome", "must be COMMITTED or ABORTED")
	}
	resp, err := callNode(ctx, s.transactions.ListDecisions, req)
	return &txnsAnswer{jsonview.All(resp.GetTransactions(), viewTxn), resp.GetNextPageToken()}, err
}

type txnLogRequest struct{ space }

func (s *Server) showTxnLog(ctx context.Context, in *txnLogRequest) (*jsonview.TransactionLog, error) {
	status, err := in.client.TxnLogStatus(ctx)
	return new(jsonview.OfTransactionLog(status)), err
}

type setTxnLogRequest struct {
	txnLogRequest
	Settings struct {
		Keep     uint64 `json:"keep_ms,omitempty" doc:"how long to keep a decision, at least 60000; default: unchanged"`
		MaxBytes uint64 `json:"max_bytes,omitempty" doc:"the size above which the oldest unprotected entries are dropped; default: unchanged"`
	} `body:"json"`
}

func (s *Server) setTxnLog(ctx context.Context, in *setTxnLogRequest) (*jsonview.TransactionLog, error) {
	if in.Settings.Keep > uint64(math.MaxInt64/time.Millisecond) {
		return nil, invalid("keep_ms", "is longer than 292 years")
	}
	keep := time.Duration(in.Settings.Keep) * time.Millisecond
	if err := in.client.SetTxnLog(ctx, hawser.TxnLogSettings{Keep: keep, MaxBytes: in.Settings.MaxBytes}); err != nil {
		return nil, err
	}
	return s.showTxnLog(ctx, &in.txnLogRequest)
}
