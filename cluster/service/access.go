// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"encoding/hex"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/access"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/auth"
)

// maxTokenTTL keeps a token's expiry within the range of the cluster clock.
const maxTokenTTL = 100 * 365 * 24 * time.Hour

// CreateToken implements hawserv1.AccessServer.
func (s *Service) CreateToken(ctx context.Context, r *hawserv1.CreateTokenRequest) (*hawserv1.CreateTokenResponse, error) {
	c := &access.AddToken{Identity: r.GetIdentity(), Admin: r.GetAdmin()}
	if len(r.GetId()) != len(c.ID) || len(r.GetSha256()) != len(c.Hash) {
		return nil, &hawser.Error{Code: hawser.CodeInvalid, Op: "create token", Key: r.GetIdentity(), Msg: "the token needs an 8-byte id and a SHA-256"}
	}
	if ttl := r.GetTtl().AsDuration(); ttl < 0 || ttl > maxTokenTTL {
		return nil, &hawser.Error{
			Code: hawser.CodeInvalid, Op: "create token", Key: r.GetIdentity(), Msg: "the TTL must be between 0 (no expiry) and 100 years",
		}
	}
	if err := auth.CheckIdentity(r.GetIdentity()); err != nil {
		return nil, err
	}
	c.ID, c.Hash = access.TokenID(r.GetId()), auth.Hash(r.GetSha256())
	return routeCommand(ctx, s, command[*hawserv1.CreateTokenResponse]{
		request: r, op: "create token", key: r.GetIdentity(), Command: c, duringImport: true,
		before: func(b *Backend) {
			if r.GetTtl() != nil {
				c.Expires = b.Now().Add(r.GetTtl().AsDuration()).UnixNano()
			}
		},
		answer: func(h *hawserv1.Header, _ fsm.Result) *hawserv1.CreateTokenResponse {
			return &hawserv1.CreateTokenResponse{Header: h}
		},
	})
}

// RevokeTokens implements hawserv1.AccessServer.
func (s *Service) RevokeTokens(ctx context.Context, r *hawserv1.RevokeTokensRequest) (*hawserv1.RevokeTokensResponse, error) {
	c := &access.EndTokens{Identity: r.GetIdentity()}
	switch len(r.GetId()) {
	case len(c.ID):
		c.ID = access.TokenID(r.GetId())
	case 0:
		if err := auth.CheckIdentity(r.GetIdentity()); err != nil {
			return nil, err
		}
	default:
		return nil, &hawser.Error{Code: hawser.CodeInvalid, Op: "revoke token", Key: hex.EncodeToString(r.GetId()), Msg: "the token id must have 8 bytes"}
	}
	return changeAccess(ctx, s, r, "revoke token", r.GetIdentity(), c,
		func(h *hawserv1.Header, result fsm.Result) *hawserv1.RevokeTokensResponse {
			return &hawserv1.RevokeTokensResponse{Header: h, Revoked: result.Pruned}
		})
}

// SetRule implements hawserv1.AccessServer.
func (s *Service) SetRule(ctx context.Context, r *hawserv1.SetRuleRequest) (*hawserv1.SetRuleResponse, error) {
	m := r.GetRule()
	role := enum[auth.Role](m.GetRole())
	checked := role
	if role == auth.None { // a request without a role removes the rule
		checked = auth.Read
	}
	rule, err := auth.NewRule(m.GetIdentity(), checked, m.GetNamespace(), m.GetPrefix())
	if err != nil {
		return nil, err
	}
	rule.Role = role
	return changeAccess(ctx, s, r, "access rule", rule.Identity, &access.SetRule{Rule: rule},
		func(h *hawserv1.Header, result fsm.Result) *hawserv1.SetRuleResponse {
			return &hawserv1.SetRuleResponse{Header: h, Replaced: result.Released}
		})
}

// Enforce implements hawserv1.AccessServer. Only an administrator may turn enforcement on. This
// guarantees that an administrator exists who can turn it off again.
func (s *Service) Enforce(ctx context.Context, r *hawserv1.EnforceRequest) (*hawserv1.EnforceResponse, error) {
	b, err := s.ready()
	if err != nil {
		return nil, err
	}
	check := func(context.Context) error { return b.Access.CheckMayDisable() }
	if r.GetOn() {
		check = b.Access.CheckAdmin
	}
	if r.GetOn() && r.GetRestored() {
		check = b.checkRestored
	}
	if err := check(ctx); err != nil {
		return nil, err
	}
	return changeAccess(ctx, s, r, "enforce rules", "", &access.Enforce{On: r.GetOn()},
		func(h *hawserv1.Header, _ fsm.Result) *hawserv1.EnforceResponse {
			return &hawserv1.EnforceResponse{Header: h}
		})
}

// changeAccess is like execute, but also works while an archive is being restored.
func changeAccess[T proto.Message](
	ctx context.Context, s *Service, r proto.Message, op, key string, c fsm.Command, answer func(*hawserv1.Header, fsm.Result) T,
) (T, error) {
	return routeCommand(ctx, s, command[T]{request: r, op: op, key: key, Command: c, answer: answer, duringImport: true})
}

// ShowAccess implements hawserv1.AccessServer.
func (s *Service) ShowAccess(ctx context.Context, r *hawserv1.ShowAccessRequest) (*hawserv1.ShowAccessResponse, error) {
	b, err := s.ready()
	if err == nil {
		err = b.linearizable(ctx)
	}
	if err != nil {
		return nil, err
	}
	view, err := b.Machine.View()
	if err != nil {
		return nil, err
	}
	defer closeView(view)
	record, err := view.Access()
	if err != nil {
		return nil, err
	}
	resp := &hawserv1.ShowAccessResponse{Header: b.nodeHeader(), Enforced: record.Enforced}
	isAsked := func(identity string) bool { return r.GetIdentity() == "" || r.GetIdentity() == identity }
	for _, t := range record.Tokens {
		if !isAsked(t.Identity) {
			continue
		}
		m := &hawserv1.AccessToken{Id: t.ID[:], Identity: t.Identity, CreatedAt: timestamppb.New(time.Unix(0, t.Created))}
		if t.Expires != 0 {
			m.ExpiresAt = timestamppb.New(time.Unix(0, t.Expires))
		}
		resp.Tokens = append(resp.Tokens, m)
	}
	for _, rule := range record.Rules {
		if isAsked(rule.Identity) {
			resp.Rules = append(resp.Rules, ruleToProto(rule))
		}
	}
	return resp, nil
}

func ruleToProto(r auth.Rule) *hawserv1.AccessRule {
	return &hawserv1.AccessRule{Identity: r.Identity, Role: hawserv1.AccessRole(r.Role), Namespace: r.Namespace, Prefix: r.Prefix}
}

// Explain implements hawserv1.AccessServer.
func (s *Service) Explain(ctx context.Context, r *hawserv1.ExplainRequest) (*hawserv1.ExplainResponse, error) {
	b, err := s.ready()
	if err != nil {
		return nil, err
	}
	namespace, name, err := scopeOf(r.GetNamespace(), r.GetName())
	if err == nil {
		err = b.linearizable(ctx)
	}
	if err != nil {
		return nil, err
	}
	x, err := b.Access.Explain(ctx, r.GetIdentity(), r.GetAction(), namespace, name)
	if err != nil {
		return nil, err
	}
	resp := &hawserv1.ExplainResponse{
		Header: b.nodeHeader(), Allowed: x.Allowed, Needed: hawserv1.AccessRole(x.Needed), WholeCluster: x.Whole, Identity: x.Identity, Enforced: b.Access.Enforced(),
	}
	if x.Rule.Identity != "" {
		resp.Rule = ruleToProto(x.Rule)
	}
	return resp, nil
}

// listStrangersTimeout limits the wait for the other nodes, because some may be down.
const listStrangersTimeout = 2 * time.Second

// ListStrangers implements hawserv1.AccessServer. It queries all nodes, and lists the nodes that do
// not respond.
func (s *Service) ListStrangers(ctx context.Context, r *hawserv1.ListStrangersRequest) (*hawserv1.ListStrangersResponse, error) {
	b, err := s.ready()
	if err != nil {
		return nil, err
	}
	resp := &hawserv1.ListStrangersResponse{Header: b.nodeHeader()}
	for _, x := range b.Access.DeniedCallers() {
		resp.Strangers = append(resp.Strangers, &hawserv1.Stranger{
			Address: x.Address, Instance: x.Instance, Identity: x.Identity, Action: x.Action, Needed: hawserv1.AccessRole(x.Needed),
			At: timestamppb.New(x.At), Node: b.Self,
		})
	}
	if isForwarded(ctx) {
		return resp, nil
	}
	var others []string
	for _, m := range b.Describe().GetMembers() {
		if m.GetId() != b.Self {
			others = append(others, m.GetId())
		}
	}
	responses := async.PollAll(ctx, listStrangersTimeout, others, func(ctx context.Context, node string) (*hawserv1.ListStrangersResponse, error) {
		conn, err := b.Conn(node)
		if err != nil {
			return nil, err
		}
		return hawserv1.NewAccessClient(conn).ListStrangers(ctx, r)
	})
	for _, node := range others {
		if responses[node] == nil {
			resp.Silent = append(resp.Silent, node)
		}
		resp.Strangers = append(resp.Strangers, responses[node].GetStrangers()...)
	}
	resp.Strangers = latestPerCaller(resp.GetStrangers())
	return resp, nil
}

// latestPerCaller returns the latest call of each caller, newest first. Duplicates occur because
// clients call every node.
func latestPerCaller(strangers []*hawserv1.Stranger) []*hawserv1.Stranger {
	slices.SortStableFunc(strangers, func(x, y *hawserv1.Stranger) int { return y.GetAt().AsTime().Compare(x.GetAt().AsTime()) })
	type caller struct{ address, instance, identity string }
	seen := map[caller]bool{}
	return slices.DeleteFunc(strangers, func(x *hawserv1.Stranger) bool {
		who := caller{x.GetAddress(), x.GetInstance(), x.GetIdentity()}
		known := seen[who]
		seen[who] = true
		return known
	})
}
