// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// SetRetention implements hawserv1.StateServer. It is idempotent.
func (s *Service) SetRetention(ctx context.Context, r *hawserv1.SetRetentionRequest) (*hawserv1.SetRetentionResponse, error) {
	policy, err := policyOf(r)
	if err != nil {
		return nil, err
	}
	if r.GetDryRun() {
		return s.tryRetention(ctx, r, policy)
	}
	return execute(ctx, s, r, "retention", policy.Prefix, policy, func(h *hawserv1.Header, _ fsm.Result) *hawserv1.SetRetentionResponse {
		return &hawserv1.SetRetentionResponse{Header: h, PausedUntil: pausedUntil(s.backend.Load().Machine.Info())}
	})
}

// policyOf validates r and returns its command.
func policyOf(r *hawserv1.SetRetentionRequest) (*history.SetRetention, error) {
	namespace, prefix, err := scopeOf(r.GetNamespace(), r.GetPrefix())
	if err != nil {
		return nil, err
	}
	policy := &history.SetRetention{Namespace: namespace, Prefix: strings.TrimSuffix(prefix, "/")}
	if r.GetRules() == nil {
		return policy, nil
	}
	for _, rule := range []struct {
		name  string
		value *durationpb.Duration
	}{
		{"keep-within", r.GetRules().GetKeepWithin()},
		{"expire-after", r.GetRules().GetExpireAfter()},
		{"expire-finished-after", r.GetRules().GetExpireFinishedAfter()},
	} {
		if d := rule.value; d != nil && (d.CheckValid() != nil || d.AsDuration() < 0) {
			return nil, hawser.Errorf(hawser.CodeInvalid, "retention", prefix, "%s is negative or malformed", rule.name)
		}
	}
	rules := wire.RulesFromProto(r.GetRules())
	policy.Rules = &rules
	return policy, nil
}

// A page of a dry run ends after dryRunPageAgents agents that would lose versions, or after
// dryRunPageTime.
const (
	dryRunPageAgents = 2000
	dryRunPageTime   = time.Second
)

// tryRetention performs a dry run, and totals the data that policy would remove now.
func (s *Service) tryRetention(ctx context.Context, r *hawserv1.SetRetentionRequest, policy *history.SetRetention) (*hawserv1.SetRetentionResponse, error) {
	return query(ctx, s, nil, func(q reader) (*hawserv1.SetRetentionResponse, error) {
		now, err := s.backend.Load().presentTime(ctx) // the view's time is that of the last write
		if err != nil {
			return nil, &hawser.Error{Code: hawser.CodeUnavailable, Op: "retention", Key: policy.Prefix, Msg: "cannot get the cluster's time", Err: err}
		}
		list := page{kind: pageRetention, generation: q.Info().Generation, scope: policy.Namespace + "\x00" + policy.Prefix}
		var after hawser.AgentID
		if after.Name, err = list.parse(r.GetPageToken()); err != nil {
			return nil, err
		}
		if after.Name != "" {
			after.Namespace = policy.Namespace
		}
		resp := &hawserv1.SetRetentionResponse{Header: q.header, PausedUntil: pausedUntil(q.Info()), Paged: r.GetPaged()}
		begun := time.Now()
		for more := true; more; {
			if err := ctx.Err(); err != nil {
				return nil, err
			}
			var items []history.Prunable
			items, after, more, err = q.PruneDryRun(policy.Namespace, policy.Prefix, policy.Rules, after, dryRunPageAgents/2, now)
			if err != nil {
				return nil, err
			}
			for _, item := range items {
				resp.Agents++
				resp.Versions += item.Versions
				resp.Bytes += item.Bytes
			}
			isFull := resp.GetAgents() >= dryRunPageAgents || time.Since(begun) >= dryRunPageTime
			// The token contains a name, so it must belong to an agent that the caller may see.
			isVisible := policy.Prefix == "" || strings.HasPrefix(after.Name, policy.Prefix+"/")
			if more && r.GetPaged() && isFull && isVisible {
				resp.NextPageToken = list.token(after.Name)
				break
			}
		}
		return resp, nil
	})
}

// presentTime returns the time by which the leader's retention measures ages. The caller must have
// made a linearizable read, so that a new leader's clock has started.
func (b *Backend) presentTime(ctx context.Context) (time.Time, error) {
	if b.Leader().ID == b.Self {
		return b.Now(), nil
	}
	return b.LeaderTime(ctx)
}

// Retention implements hawserv1.StateServer.
func (s *Service) Retention(ctx context.Context, r *hawserv1.RetentionRequest) (*hawserv1.RetentionResponse, error) {
	namespace, prefix, err := scopeOf(r.GetNamespace(), r.GetPrefix())
	if err != nil {
		return nil, err
	}
	return query(ctx, s, r.GetRead(), func(q reader) (*hawserv1.RetentionResponse, error) {
		policies, err := q.Policies(namespace)
		if err != nil {
			return nil, err
		}
		rules, source, err := q.RetentionOf(hawser.AgentID{Namespace: namespace, Name: prefix})
		if err != nil {
			return nil, err
		}
		resp := &hawserv1.RetentionResponse{Header: q.header, Rules: wire.RulesToProto(rules), PausedUntil: pausedUntil(q.Info())}
		for _, p := range policies {
			resp.Policies = append(resp.Policies, policyToProto(p))
		}
		if source != nil {
			resp.Source = policyToProto(*source)
		}
		return resp, nil
	})
}

// ResumeRetention implements hawserv1.StateServer. It is idempotent.
func (s *Service) ResumeRetention(ctx context.Context, r *hawserv1.ResumeRetentionRequest) (*hawserv1.ResumeRetentionResponse, error) {
	return execute(ctx, s, r, "resume retention", "", &history.ResumeRetention{}, func(h *hawserv1.Header, res fsm.Result) *hawserv1.ResumeRetentionResponse {
		return &hawserv1.ResumeRetentionResponse{Header: h, WasPaused: !res.Repeated}
	})
}

// pausedUntil returns the time at which retention resumes, or nil if retention is not paused.
func pausedUntil(info fsm.Info) *timestamppb.Timestamp {
	if info.RetentionPausedUntil.IsZero() {
		return nil
	}
	return timestamppb.New(info.RetentionPausedUntil)
}

func policyToProto(p hawser.Policy) *hawserv1.RetentionPolicy {
	return &hawserv1.RetentionPolicy{Namespace: p.Namespace, Prefix: p.Prefix, Rules: wire.RulesToProto(p.Retention)}
}
