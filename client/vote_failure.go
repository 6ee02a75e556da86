// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/config"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// failureInterval is the min time between two reports of a failed Prepare.
const failureInterval = time.Second

// failureReporter sends the last error of Prepare to the cluster, which names it if the transaction
// times out. It works in the background, so that it delays no retry or vote.
type failureReporter struct {
	ballot *ballot
	last   atomic.Pointer[string]
	// stop is nil until the first failure.
	stop    context.CancelFunc
	sending sync.WaitGroup
}

// report replaces the error to send.
func (r *failureReporter) report(ctx context.Context, err error) {
	if r.ballot.attempt == 0 { // a release before 0.6.0 began the transaction
		return
	}
	r.last.Store(new(failureText(err)))
	if r.stop == nil {
		ctx, r.stop = context.WithCancel(ctx)
		r.sending.Go(func() { r.run(ctx) })
	}
}

// failureText returns the text of an error as a reason that other callers may read.
func failureText(err error) string { return reasonOf(errors.New(config.RedactError(err.Error()))) }

// run sends the error whenever its text has changed, until ctx ends.
func (r *failureReporter) run(ctx context.Context) {
	b, agent := r.ballot, r.ballot.w.agent
	for sent := ""; ctx.Err() == nil; async.Sleep(ctx, failureInterval) {
		reason := *r.last.Load()
		if reason == sent {
			continue
		}
		req := &hawserv1.ReportFailureRequest{
			Id: wire.TxnIDToProto(b.id), Agent: wire.AgentToProto(agent.id), Reason: reason,
			Fence: agent.fence(b.w.fence), Generation: uint64(b.generation), Attempt: b.attempt,
		}
		_, err := hawserv1.NewTransactionsClient(agent.client.change("report failure", b.id.String())).ReportFailure(ctx, req)
		if err == nil || !isRetryable(err) {
			sent = reason
		}
	}
}

func (r *failureReporter) close() {
	if r.stop != nil {
		r.stop()
		r.sending.Wait()
	}
}
