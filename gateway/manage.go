// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"cmp"
	"context"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	runner "github.com/hawserdb/hawser/client/agent"
	"github.com/hawserdb/hawser/internal/rpc/jsonview"
)

type reason struct {
	Reason string `json:"reason" doc:"why, for people"`
}

type handoverRequest struct {
	named
	Handover struct {
		To string `json:"to" required:"true" doc:"the instance that gets the agent; it must wait for it"`
		reason
	} `body:"json"`
}

func (s *Server) handover(ctx context.Context, in *handoverRequest) (*nothing, error) {
	return nil, in.agent().Handover(ctx, in.Handover.To, in.Handover.Reason)
}

type reasonRequest struct {
	named
	Instance string `header:"Hawser-Instance" doc:"who does it"`
	Why      reason `body:"options"`
}

// open lets any caller write to an agent until it is claimed again.
func (s *Server) open(ctx context.Context, in *reasonRequest) (*nothing, error) {
	return nil, in.agent().Unclaim(ctx, in.Why.Reason)
}

func (s *Server) quarantine(ctx context.Context, in *reasonRequest) (*nothing, error) {
	return nil, runner.Quarantine(ctx, in.client, in.Name, in.client.Instance(), in.Why.Reason)
}

func (s *Server) unquarantine(ctx context.Context, in *reasonRequest) (*nothing, error) {
	return nil, runner.Unquarantine(ctx, in.client, in.Name, in.client.Instance(), in.Why.Reason)
}

type retentionRequest struct {
	space
	Prefix string `query:"prefix" doc:"the first segments of the names; default: the whole namespace"`
}

func (s *Server) retention(ctx context.Context, in *retentionRequest) (*jsonview.Retention, error) {
	r, err := in.client.Retention(ctx, in.Prefix)
	return new(jsonview.OfRetention(r)), err
}

type changeRetentionRequest struct {
	retentionRequest
	DryRun bool `query:"dry_run" doc:"true only says what would go"`
}

func (in *changeRetentionRequest) options() []client.RetentionOption {
	if in.DryRun {
		return []client.RetentionOption{client.DryRun()}
	}
	return nil
}

type setRetentionRequest struct {
	changeRetentionRequest
	Rules jsonview.Rules `body:"json"`
}

func (s *Server) setRetention(ctx context.Context, in *setRetentionRequest) (*jsonview.Pruning, error) {
	within, err := time.ParseDuration(cmp.Or(in.Rules.KeepWithin, "0s"))
	if err != nil {
		return nil, invalid("keep_within", "is no duration such as 720h")
	}
	expire, err := time.ParseDuration(cmp.Or(in.Rules.ExpireAfter, "0s"))
	if err != nil {
		return nil, invalid("expire_after", "is no duration such as 720h")
	}
	p, err := in.client.SetRetention(ctx, in.Prefix, hawser.Retention{
		KeepLast: in.Rules.KeepLast, KeepWithin: within, KeepHourly: in.Rules.KeepHourly, KeepDaily: in.Rules.KeepDaily, KeepWeekly: in.Rules.KeepWeekly,
		ExpireAfter: expire,
	}, in.options()...)
	return new(jsonview.OfPruning(p, in.DryRun)), err
}

func (s *Server) removeRetention(ctx context.Context, in *changeRetentionRequest) (*jsonview.Pruning, error) {
	p, err := in.client.RemoveRetention(ctx, in.Prefix, in.options()...)
	return new(jsonview.OfPruning(p, in.DryRun)), err
}
