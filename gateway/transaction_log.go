// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"context"
	"math"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/app/jsonview"
)

type decisionsRequest struct {
	listRequest
	Since time.Time `query:"since" doc:"only decisions since this time, such as 2026-01-31T08:00:00Z"`
	Until time.Time `query:"until" doc:"only decisions up to this time"`
	Agent string    `query:"agent" doc:"only transactions with this participant"`
}

func (s *Server) decisions(ctx context.Context, in *decisionsRequest) (*txnsAnswer, error) {
	next := in.Page
	filter := client.TxnFilter{Since: in.Since, Until: in.Until, Agent: in.Agent}
	found, err := collect(in.client.TxnLog(ctx, filter, in.listOptions(in.paged, &next)...), jsonview.OfTransaction)
	return &txnsAnswer{found, next}, err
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
