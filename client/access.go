// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/auth"
)

// Access shows and changes who may do what. Make one with [Client.Access]. Once access control is
// on, all but questions about the own identity needs the role admin.
//
// Roles are "read", "write", "operate" and "admin"; each includes those before it.
//
// Errors of changes: hawser.ErrRefused, and hawser.ErrOutcomeUnknown, after which repeating the call
// is harmless.
type Access struct{ client *Client }

// AccessRule gives an identity a role for some agents.
type AccessRule struct {
	Identity, Role string
	// Namespace is empty for the whole cluster. Prefix has the first segments of the agents' names,
	// and is empty for all of the namespace.
	Namespace, Prefix string
}

// AccessToken describes a token, without its secret.
type AccessToken struct {
	ID, Identity string
	CreatedAt    time.Time
	// ExpiresAt is on the cluster's clock, zero for never.
	ExpiresAt time.Time
}

// AccessState is who may do what.
type AccessState struct {
	// Enforced says that callers need a rule for what they do.
	Enforced bool
	Tokens   []AccessToken
	Rules    []AccessRule
}

// AccessExplanation says whether an identity may do something.
type AccessExplanation struct {
	Identity string
	Allowed  bool
	// Needed is the role that it takes, for the whole cluster if WholeCluster is set.
	Needed       string
	WholeCluster bool
	// Rule allows it, nil for none.
	Rule *AccessRule
	// Enforced says that access control is on: until then everybody may do everything.
	Enforced bool
}

// Stranger is a caller that the rules would refuse.
type Stranger struct {
	Address, Instance string
	// Identity is empty for a caller that has not proved who it is.
	Identity string
	// Action is the newest call that would be refused, and Needed the role that it takes.
	Action, Needed string
	At             time.Time
	// Node is the id of the node that was called.
	Node string
}

// Access returns a handle to see and change who may do what.
func (c *Client) Access() *Access { return &Access{client: c} }

func (a *Access) change(op, key string) hawserv1.AccessClient {
	cl := a.client.change(op, key)
	cl.presumes.creates = true // in the wrong cluster there is nothing to revoke, and nobody to trust
	return hawserv1.NewAccessClient(cl)
}

func (a *Access) read(op, key string) hawserv1.AccessClient {
	return hawserv1.NewAccessClient(a.client.read(op, key, readOptions{}))
}

// CreateToken makes a token for an identity. The cluster stores only its hash: nobody can show it
// again. An identity may have several, so that one can take the place of another. It expires
// after ttl, never for 0.
func (a *Access) CreateToken(ctx context.Context, identity string, ttl time.Duration) (secret string, token AccessToken, err error) {
	return a.createToken(ctx, identity, ttl, false)
}

// CreateAdminToken is [Access.CreateToken] for an identity that becomes an administrator.
func (a *Access) CreateAdminToken(ctx context.Context, identity string, ttl time.Duration) (secret string, token AccessToken, err error) {
	return a.createToken(ctx, identity, ttl, true)
}

func (a *Access) createToken(ctx context.Context, identity string, ttl time.Duration, admin bool) (secret string, token AccessToken, err error) {
	var id [8]byte
	_, _ = rand.Read(id[:]) // documented never to fail
	secret = auth.NewToken()
	hash, _ := auth.HashToken(secret)
	req := &hawserv1.CreateTokenRequest{Id: id[:], Sha256: hash[:], Identity: identity, Admin: admin}
	if ttl != 0 {
		req.Ttl = durationpb.New(ttl)
	}
	resp, err := a.change("create token", identity).CreateToken(ctx, req)
	if err != nil {
		return "", AccessToken{}, err
	}
	token = AccessToken{ID: hex.EncodeToString(id[:]), Identity: identity, CreatedAt: resp.GetHeader().GetMachineTime().AsTime()}
	if ttl != 0 {
		token.ExpiresAt = token.CreatedAt.Add(ttl)
	}
	return secret, token, nil
}

// RevokeToken ends the token with an id. The error matches hawser.ErrNotFound if there is none.
func (a *Access) RevokeToken(ctx context.Context, id string) error {
	raw, err := hex.DecodeString(id)
	if err != nil || len(raw) != 8 {
		return &hawser.Error{Code: hawser.CodeInvalid, Op: "revoke token", Key: id, Msg: "an id has 16 hex digits"}
	}
	return a.revoke(ctx, id, &hawserv1.RevokeTokensRequest{Id: raw})
}

// RevokeTokens ends all tokens of an identity. The error matches hawser.ErrNotFound if it has none.
func (a *Access) RevokeTokens(ctx context.Context, identity string) error {
	return a.revoke(ctx, identity, &hawserv1.RevokeTokensRequest{Identity: identity})
}

func (a *Access) revoke(ctx context.Context, key string, req *hawserv1.RevokeTokensRequest) error {
	resp, err := a.change("revoke token", key).RevokeTokens(ctx, req)
	if err == nil && resp.GetRevoked() == 0 {
		err = &hawser.Error{Code: hawser.CodeNotFound, Op: "revoke token", Key: key, Msg: "there is no such token, or not any more"}
	}
	return err
}

// Grant gives an identity a role for some agents, in the place of the one that it had for exactly
// these. The role admin is for the whole cluster.
func (a *Access) Grant(ctx context.Context, rule AccessRule) error {
	role, err := auth.ParseRole(rule.Role)
	if err != nil {
		return err
	}
	_, err = a.setRule(ctx, "grant", rule, role)
	return err
}

// Revoke takes away the role that an identity has for exactly these agents; rule.Role does not
// count. The error matches hawser.ErrNotFound if it has none.
func (a *Access) Revoke(ctx context.Context, rule AccessRule) error {
	had, err := a.setRule(ctx, "revoke", rule, auth.None)
	if err == nil && !had {
		err = &hawser.Error{Code: hawser.CodeNotFound, Op: "revoke", Key: rule.Identity, Msg: "it has no rule for exactly these agents"}
	}
	return err
}

func (a *Access) setRule(ctx context.Context, op string, rule AccessRule, role auth.Role) (had bool, err error) {
	resp, err := a.change(op, rule.Identity).SetRule(ctx, &hawserv1.SetRuleRequest{Rule: &hawserv1.AccessRule{
		Identity: rule.Identity, Role: hawserv1.AccessRole(role), Namespace: rule.Namespace, Prefix: rule.Prefix,
	}})
	return resp.GetReplaced(), err
}

// Enforce switches access control on, so that callers need a rule for what they do, or off. The client
// that switches it on must prove to be an administrator, so that somebody can switch it off again.
func (a *Access) Enforce(ctx context.Context, on bool) error {
	_, err := a.change("enforce rules", "").Enforce(ctx, &hawserv1.EnforceRequest{On: on})
	return err
}

// EnforceRestored switches access control on in a cluster that was filled by [Client.Import], with the
// administrators of the archive. Unlike [Access.Enforce] it may shut this client out.
func (a *Access) EnforceRestored(ctx context.Context) error {
	_, err := a.change("enforce rules", "").Enforce(ctx, &hawserv1.EnforceRequest{On: true, Restored: true})
	return err
}

// Show returns tokens and rules, of one identity or, if that is empty, of all.
func (a *Access) Show(ctx context.Context, identity string) (AccessState, error) {
	resp, err := a.read("access", identity).ShowAccess(ctx, &hawserv1.ShowAccessRequest{Identity: identity})
	if err != nil {
		return AccessState{}, err
	}
	return AccessState{
		Enforced: resp.GetEnforced(), Rules: convert(resp.GetRules(), ruleFromProto),
		Tokens: convert(resp.GetTokens(), func(m *hawserv1.AccessToken) AccessToken {
			t := AccessToken{ID: hex.EncodeToString(m.GetId()), Identity: m.GetIdentity(), CreatedAt: m.GetCreatedAt().AsTime()}
			if m.GetExpiresAt() != nil {
				t.ExpiresAt = m.GetExpiresAt().AsTime()
			}
			return t
		}),
	}, nil
}

func ruleFromProto(m *hawserv1.AccessRule) AccessRule {
	return AccessRule{Identity: m.GetIdentity(), Role: auth.Role(m.GetRole()).String(), Namespace: m.GetNamespace(), Prefix: m.GetPrefix()}
}

// Explain says whether an identity, or the caller if it is empty, may do something to an agent of the
// client's namespace, and by which rule. Actions are named as the calls of a node are: "save",
// "restore", "rollback-to".
func (a *Access) Explain(ctx context.Context, identity, action, agent string) (AccessExplanation, error) {
	resp, err := a.read("explain", action).Explain(ctx, &hawserv1.ExplainRequest{Identity: identity, Action: action, Namespace: a.client.cfg.Namespace, Name: agent})
	if err != nil {
		return AccessExplanation{}, err
	}
	x := AccessExplanation{
		Identity: resp.GetIdentity(), Allowed: resp.GetAllowed(), Needed: auth.Role(resp.GetNeeded()).String(), WholeCluster: resp.GetWholeCluster(),
		Enforced: resp.GetEnforced(),
	}
	if resp.GetRule() != nil {
		rule := ruleFromProto(resp.GetRule())
		x.Rule = &rule
	}
	return x, nil
}

// Strangers lists callers of the last hour that the rules would refuse, the newest first and each
// once. It asks every node. Silent has the ids of those that did not answer: who called only them is missing.
func (a *Access) Strangers(ctx context.Context) (found []Stranger, silent []string, err error) {
	resp, err := a.read("strangers", "").ListStrangers(ctx, &hawserv1.ListStrangersRequest{})
	return convert(resp.GetStrangers(), func(m *hawserv1.Stranger) Stranger {
		return Stranger{
			Address: m.GetAddress(), Instance: m.GetInstance(), Identity: m.GetIdentity(), Action: m.GetAction(),
			Needed: auth.Role(m.GetNeeded()).String(), At: m.GetAt().AsTime(), Node: m.GetNode(),
		}
	}), resp.GetSilent(), err
}
