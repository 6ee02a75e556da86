// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"context"
	"errors"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/internal/link"
)

// stepErrorTimeout limits the time by which the report of an error delays a retry or a release.
const stepErrorTimeout = 2 * time.Second

// reportStepError records err as the last error of a claimed agent. It returns only after the call, so that
// the report precedes the save of the next step.
func reportStepError(ctx context.Context, claim *client.Claim, err error) {
	if _, isQuarantined := errors.AsType[*QuarantinedError](err); isQuarantined {
		return // no step has run, and the error that has caused the quarantine must stay
	}
	if failure, ok := errors.AsType[*StepError](err); ok {
		err = failure.Err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stepErrorTimeout)
	defer cancel()
	_ = claim.ReportStepError(ctx, err) // the caller also logs or returns err
}

// reportRetriedError reports an error whose step will be retried, unless the client has too many such reports in
// flight. In a model's outage all agents fail, and their reports would crowd out the renewals of their claims.
func (r *runner[S]) reportRetriedError(ctx context.Context, claim *client.Claim, err error) {
	inFlight := link.Of(r.client).RetryReports()
	select {
	case inFlight <- struct{}{}:
		defer func() { <-inFlight }()
		reportStepError(ctx, claim, err)
	default: // the next failure tries again
	}
}

// reportFinalError reports an error that ends the run of an agent that is not served. An unknown effect is
// listed by itself, and an unreadable state may suit another build.
func (r *runner[S]) reportFinalError(ctx context.Context, claim *client.Claim, err error) {
	if err == nil || r.served != nil || ctx.Err() != nil || !isPermanent(err) {
		return
	}
	if _, isUnknown := errors.AsType[*hawser.UnknownEffectError](err); !isUnknown && !isUnreadable(r.cfg.Name, err) {
		reportStepError(ctx, claim, err)
	}
}
