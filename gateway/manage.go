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
	"github.com/hawserdb/hawser/internal/view"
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
	a, err := in.handle(s, "")
	if err != nil {
		return nil, err
	}
	return nil, a.Handover(ctx, in.Handover.To, in.Handover.Reason)
}

type reasonRequest struct {
	named
	Instance string `header:"Hawser-Instance" doc:"who does it"`
	Why      reason `body:"options"`
}

// open lets everybody write to an agent until it is claimed again.
func (s *Server) open(ctx context.Context, in *reasonRequest) (*nothing, error) {
	a, err := in.handle(s, in.Instance)
	if err != nil {
		return nil, err
	}
	return nil, a.Unclaim(ctx, in.Why.Reason)
}

func (s *Server) quarantine(ctx context.Context, in *reasonRequest) (*nothing, error) {
	return s.supervise(ctx, in, runner.Quarantine)
}

func (s *Server) unquarantine(ctx context.Context, in *reasonRequest) (*nothing, error) {
	return s.supervise(ctx, in, runner.Unquarantine)
}

func (s *Server) supervise(
	ctx context.Context, in *reasonRequest, change func(ctx context.Context, c *client.Client, name, by, reason string) error,
) (*nothing, error) {
	c, err := s.client.As(in.Namespace, in.Instance)
	if err != nil {
		return nil, err
	}
	return nil, change(ctx, c, in.Name, c.Instance(), in.Why.Reason)
}

type retentionRequest struct {
	space
	Prefix string `query:"prefix" doc:"the first segments of the names; default: the whole namespace"`
}

func (s *Server) retention(ctx context.Context, in *retentionRequest) (*view.Retention, error) {
	c, err := s.client.As(in.Namespace, "")
	if err != nil {
		return nil, err
	}
	r, err := c.Retention(ctx, in.Prefix)
	return new(view.OfRetention(r)), err
}

type setRetentionRequest struct {
	retentionRequest
	DryRun bool       `query:"dry_run" doc:"true only says what would go"`
	Rules  view.Rules `body:"json"`
}

func (s *Server) setRetention(ctx context.Context, in *setRetentionRequest) (*view.Pruning, error) {
	within, err := time.ParseDuration(cmp.Or(in.Rules.KeepWithin, "0s"))
	if err != nil {
		return nil, invalid("keep_within", "is no duration such as 720h")
	}
	expire, err := time.ParseDuration(cmp.Or(in.Rules.ExpireAfter, "0s"))
	if err != nil {
		return nil, invalid("expire_after", "is no duration such as 720h")
	}
	return s.changeRetention(ctx, in.retentionRequest, in.DryRun, func(c *client.Client, options ...client.RetentionOption) (client.Pruning, error) {
		return c.SetRetention(ctx, in.Prefix, hawser.Retention{
			KeepLast: in.Rules.KeepLast, KeepWithin: within, KeepHourly: in.Rules.KeepHourly, KeepDaily: in.Rules.KeepDaily, KeepWeekly: in.Rules.KeepWeekly,
			ExpireAfter: expire,
		}, options...)
	})
}

type removeRetentionRequest struct {
	retentionRequest
	DryRun bool `query:"dry_run" doc:"true only says what would go"`
}

func (s *Server) removeRetention(ctx context.Context, in *removeRetentionRequest) (*view.Pruning, error) {
	return s.changeRetention(ctx, in.retentionRequest, in.DryRun, func(c *client.Client, options ...client.RetentionOption) (client.Pruning, error) {
		return c.RemoveRetention(ctx, in.Prefix, options...)
	})
}

func (s *Server) changeRetention(
	_ context.Context, in retentionRequest, dryRun bool, change func(*client.Client, ...client.RetentionOption) (client.Pruning, error),
) (*view.Pruning, error) {
	c, err := s.client.As(in.Namespace, "")
	if err != nil {
		return nil, err
	}
	var options []client.RetentionOption
	if dryRun {
		options = append(options, client.DryRun())
	}
	p, err := change(c, options...)
	return new(view.OfPruning(p, dryRun)), err
}
