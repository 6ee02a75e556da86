// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"context"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/app/jsonview"
)

type accessRequest struct {
	Identity string `query:"identity" doc:"show only this identity's tokens and rules"`
}

type accessAnswer struct {
	Enforced bool                   `json:"enforced" doc:"whether access control is enabled, so that every call needs a matching rule"`
	Tokens   []jsonview.AccessToken `json:"tokens"`
	Rules    []jsonview.AccessRule  `json:"rules"`
}

func (s *Server) showAccess(ctx context.Context, in *accessRequest) (*accessAnswer, error) {
	found, err := s.client.Access().Show(ctx, in.Identity)
	return &accessAnswer{found.Enforced, jsonview.All(found.Tokens, jsonview.OfAccessToken), jsonview.All(found.Rules, jsonview.OfAccessRule)}, err
}

type grantRequest struct {
	Rule struct {
		Identity  string  `json:"identity" required:"true" exact:"true"`
		Role      string  `json:"role" required:"true" enum:"read,write,operate,admin"`
		Namespace *string `json:"namespace,omitempty" doc:"empty for the whole cluster; may be omitted only for the admin role"`
		Prefix    string  `json:"prefix,omitempty" exact:"true" doc:"agent name prefix, in whole path segments; empty for the whole namespace"`
	} `body:"json"`
}

func (s *Server) grant(ctx context.Context, in *grantRequest) (*nothing, error) {
	rule := client.AccessRule{Identity: in.Rule.Identity, Role: in.Rule.Role, Prefix: in.Rule.Prefix}
	switch {
	case in.Rule.Namespace != nil:
		rule.Namespace = *in.Rule.Namespace
	case rule.Role != "admin": // reject a missing namespace: it means "default" in other routes, but here it would grant cluster-wide access
		return nil, invalid("namespace", `is missing: specify a namespace such as "default", or "" for the whole cluster`)
	}
	return nil, s.client.Access().Grant(ctx, rule)
}

type ungrantRequest struct {
	Identity  string `query:"identity" required:"true"`
	Namespace string `query:"namespace" doc:"the rule's namespace; empty for the whole cluster"`
	Prefix    string `query:"prefix" doc:"the rule's prefix"`
}

func (s *Server) ungrant(ctx context.Context, in *ungrantRequest) (*nothing, error) {
	return nil, s.client.Access().Revoke(ctx, client.AccessRule{Identity: in.Identity, Namespace: in.Namespace, Prefix: in.Prefix})
}

type createTokenRequest struct {
	Token struct {
		Identity string `json:"identity" required:"true" exact:"true"`
		TTL      int64  `json:"ttl_ms" doc:"lifetime in milliseconds; 0 for a token that never expires"`
		Admin    bool   `json:"admin,omitempty" doc:"also make the identity an administrator"`
	} `body:"json"`
}

type createTokenAnswer struct {
	jsonview.AccessToken

	Token string `json:"token" doc:"the secret for the Authorization: Bearer header; store it, because it cannot be shown again"`
}

func (s *Server) createToken(ctx context.Context, in *createTokenRequest) (*createTokenAnswer, error) {
	create := s.client.Access().CreateToken
	if in.Token.Admin {
		create = s.client.Access().CreateAdminToken
	}
	secret, token, err := create(ctx, in.Token.Identity, time.Duration(in.Token.TTL)*time.Millisecond)
	return &createTokenAnswer{jsonview.OfAccessToken(token), secret}, err
}

type revokeTokensRequest struct {
	ID       string `query:"id" doc:"the id of the token to revoke"`
	Identity string `query:"identity" doc:"revoke all tokens of this identity; use instead of id"`
}

func (s *Server) revokeTokens(ctx context.Context, in *revokeTokensRequest) (*nothing, error) {
	if (in.ID == "") == (in.Identity == "") {
		return nil, invalid("id", "specify either a token id or an identity")
	}
	if in.ID != "" {
		return nil, s.client.Access().RevokeToken(ctx, in.ID)
	}
	return nil, s.client.Access().RevokeTokens(ctx, in.Identity)
}

type explainRequest struct {
	space
	Identity string `query:"identity" doc:"the identity to check; default: the caller"`
	Action   string `query:"action" required:"true" doc:"a gRPC API method, such as save or rollback-to"`
	Name     string `query:"name" doc:"the agent's name"`
}

func (s *Server) explain(ctx context.Context, in *explainRequest) (*jsonview.Explanation, error) {
	x, err := in.client.Access().Explain(ctx, in.Identity, in.Action, in.Name)
	return new(jsonview.OfExplanation(x)), err
}

type enforceRequest struct {
	Access struct {
		Enforced bool `json:"enforced" required:"true"`
	} `body:"json"`
}

func (s *Server) enforce(ctx context.Context, in *enforceRequest) (*nothing, error) {
	return nil, s.client.Access().Enforce(ctx, in.Access.Enforced)
}

type strangersAnswer struct {
	Strangers []jsonview.Stranger `json:"strangers"`
	// Silent lists the nodes that did not respond. The response omits callers that connected only
	// to these nodes.
	Silent []string `json:"silent"`
}

func (s *Server) strangers(ctx context.Context, _ *struct{}) (*strangersAnswer, error) {
	found, silent, err := s.client.Access().Strangers(ctx)
	return &strangersAnswer{jsonview.All(found, jsonview.OfStranger), append([]string{}, silent...)}, err
}

type auditRequest struct {
	Namespace string `query:"namespace" doc:"only entries about this namespace; default: all namespaces"`
	Name      string `query:"name" doc:"only entries about this agent or other object; a name that ends with a slash matches all names below it"`
	Version   uint64 `query:"version" doc:"only entries about this version of the agent"`
	Identity  string `query:"identity" doc:"only calls by this identity"`
	Refused   bool   `query:"refused" doc:"if true, only rejected calls"`
	Since     string `query:"since" doc:"only entries since a time such as 2026-01-31T08:00:00Z, or an age such as 1h"`
	After     uint64 `query:"after" doc:"the sequence number of the last entry on the previous page"`
	Limit     uint64 `query:"limit" doc:"maximum number of entries; default: 100"`
}

type auditAnswer struct {
	Entries []jsonview.AuditEntry `json:"entries" doc:"oldest first"`
}

// audit lists entries of the audit log.
func (s *Server) audit(ctx context.Context, in *auditRequest) (*auditAnswer, error) {
	q := client.AuditQuery{
		After: in.After, Identity: in.Identity, Namespace: in.Namespace, Agent: in.Name, Version: in.Version, Refused: in.Refused,
	}
	var err error
	if q.Since, err = timeOrAge("since", in.Since); err != nil {
		return nil, err
	}
	limit := paged{Limit: in.Limit}.size()
	out := &auditAnswer{Entries: []jsonview.AuditEntry{}}
	for e, err := range s.client.Cluster().Audit(ctx, q) {
		if err != nil {
			return nil, err
		}
		if out.Entries = append(out.Entries, jsonview.OfAuditEntry(e, codeName)); len(out.Entries) == limit {
			break
		}
	}
	return out, nil
}
