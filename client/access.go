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

// Access manages access control: tokens, rules and enforcement. Create one with [Client.Access].
// Once access control is on, every call requires the admin role, except queries about the caller's
// own identity.
//
// The roles are "read", "write", "operate" and "admin". Each role includes the preceding ones.
//
// Changes can fail with hawser.ErrRefused, or with hawser.ErrOutcomeUnknown, after which it is safe
// to retry.
type Access struct{ client *Client }

// AccessRule grants an identity a role for a set of agents.
type AccessRule struct {
	Identity, Role string
	// Namespace is empty if the rule covers the whole cluster. Prefix holds the leading segments of
	// the agent names, and is empty if the rule covers the whole namespace.
	Namespace, Prefix string
}

// AccessToken describes a token, without its secret.
type AccessToken struct {
	ID, Identity string
	CreatedAt    time.Time
	// ExpiresAt is a cluster time, or zero if the token never expires.
	ExpiresAt time.Time
}

// AccessState is the access control configuration of a cluster.
type AccessState struct {
	// Enforced is set if access control is on, so that every call needs a matching rule.
	Enforced bool
	Tokens   []AccessToken
	Rules    []AccessRule
}

// AccessExplanation reports whether an identity may perform an action, and why.
type AccessExplanation struct {
	Identity string
	Allowed  bool
	// Needed is the required role. If WholeCluster is set, the role must cover the whole cluster.
	Needed       string
	WholeCluster bool
	// Rule is the rule that allows the action, or nil if there is none.
	Rule *AccessRule
	// Enforced is set if access control is on. While it is off, every call is allowed.
	Enforced bool
}

// Stranger describes a caller that the rules would reject.
type Stranger struct {
	Address, Instance string
	// Identity is empty for an unauthenticated caller.
	Identity string
	// Action is the most recent call that would be rejected, and Needed is the role that it
	// requires.
	Action, Needed string
	At             time.Time
	// Node is the id of the node that was called.
	Node string
}

// Access returns a handle for managing access control.
func (c *Client) Access() *Access { return &Access{client: c} }

func (a *Access) change(op, key string) hawserv1.AccessClient {
	cl := a.client.change(op, key)
	cl.risk.creates = true // in the wrong cluster, a grant would be unsafe and a revocation would have no effect
	return hawserv1.NewAccessClient(cl)
}

func (a *Access) read(op, key string) hawserv1.AccessClient {
	return hawserv1.NewAccessClient(a.client.read(op, key, readOptions{}))
}

// CreateToken creates a token for an identity. The cluster stores only the token's hash, so the
// secret cannot be retrieved later. An identity may have several tokens, which allows rotation. The
// token expires after ttl, or never if ttl is 0.
func (a *Access) CreateToken(ctx context.Context, identity string, ttl time.Duration) (secret string, token AccessToken, err error) {
	return a.createToken(ctx, identity, ttl, false)
}

// CreateAdminToken is like [Access.CreateToken], but also makes the identity an administrator.
func (a *Access) CreateAdminToken(ctx context.Context, identity string, ttl time.Duration) (secret string, token AccessToken, err error) {
	return a.createToken(ctx, identity, ttl, true)
}

func (a *Access) createToken(ctx context.Context, identity string, ttl time.Duration, admin bool) (secret string, token AccessToken, err error) {
	var id [8]byte
	_, _ = rand.Read(id[:]) // rand.Read never fails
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

// RevokeToken revokes the token with the given id. The error matches hawser.ErrNotFound if there is
// no such token.
func (a *Access) RevokeToken(ctx context.Context, id string) error {
	raw, err := hex.DecodeString(id)
	if err != nil || len(raw) != 8 {
		return &hawser.Error{Code: hawser.CodeInvalid, Op: "revoke token", Key: id, Msg: "a token ID must have 16 hex digits"}
	}
	return a.revoke(ctx, id, &hawserv1.RevokeTokensRequest{Id: raw})
}

// RevokeTokens revokes all tokens of an identity. The error matches hawser.ErrNotFound if it has
// none.
func (a *Access) RevokeTokens(ctx context.Context, identity string) error {
	return a.revoke(ctx, identity, &hawserv1.RevokeTokensRequest{Identity: identity})
}

func (a *Access) revoke(ctx context.Context, key string, req *hawserv1.RevokeTokensRequest) error {
	resp, err := a.change("revoke token", key).RevokeTokens(ctx, req)
	if err == nil && resp.GetRevoked() == 0 {
		err = &hawser.Error{Code: hawser.CodeNotFound, Op: "revoke token", Key: key, Msg: "the token does not exist or was already revoked"}
	}
	return err
}

// Grant adds a rule. It replaces any rule with the same identity, namespace and prefix. The admin
// role always covers the whole cluster.
func (a *Access) Grant(ctx context.Context, rule AccessRule) error {
	role, err := auth.ParseRole(rule.Role)
	if err != nil {
		return err
	}
	_, err = a.setRule(ctx, "grant", rule, role)
	return err
}

// Revoke removes the rule with the same identity, namespace and prefix as rule. It ignores
// rule.Role. The error matches hawser.ErrNotFound if there is no such rule.
func (a *Access) Revoke(ctx context.Context, rule AccessRule) error {
	had, err := a.setRule(ctx, "revoke", rule, auth.None)
	if err == nil && !had {
		err = &hawser.Error{Code: hawser.CodeNotFound, Op: "revoke", Key: rule.Identity, Msg: "the identity has no rule with exactly this namespace and prefix"}
	}
	return err
}

func (a *Access) setRule(ctx context.Context, op string, rule AccessRule, role auth.Role) (had bool, err error) {
	resp, err := a.change(op, rule.Identity).SetRule(ctx, &hawserv1.SetRuleRequest{Rule: &hawserv1.AccessRule{
		Identity: rule.Identity, Role: hawserv1.AccessRole(role), Namespace: rule.Namespace, Prefix: rule.Prefix,
	}})
	return resp.GetReplaced(), err
}

// Enforce turns access control on or off. While it is on, every call needs a matching rule. To turn
// it on, the client must authenticate as an administrator, which ensures that it can be turned off
// again.
func (a *Access) Enforce(ctx context.Context, on bool) error {
	_, err := a.change("enforce rules", "").Enforce(ctx, &hawserv1.EnforceRequest{On: on})
	return err
}

// EnforceRestored turns access control on in a cluster that was restored with [Client.Import]. It
// assumes that an administrator from the archive can still authenticate. Unlike [Access.Enforce],
// it may lock this client out.
func (a *Access) EnforceRestored(ctx context.Context) error {
	_, err := a.change("enforce rules", "").Enforce(ctx, &hawserv1.EnforceRequest{On: true, Restored: true})
	return err
}

// Show returns the tokens and rules of an identity, or of all identities if identity is empty.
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

// Explain reports whether an identity may perform an action on an agent in the client's namespace,
// and which rule allows it. An empty identity means the caller. Actions are named after the node's
// calls, such as "save", "restore" and "rollback-to".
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

// Strangers lists the callers of the last hour that the rules would reject, most recent first and
// without duplicates. It queries every node, and returns the ids of the nodes that did not respond
// in silent. Callers that used only those nodes are missing from the list.
func (a *Access) Strangers(ctx context.Context) (found []Stranger, silent []string, err error) {
	resp, err := a.read("strangers", "").ListStrangers(ctx, &hawserv1.ListStrangersRequest{})
	return convert(resp.GetStrangers(), func(m *hawserv1.Stranger) Stranger {
		return Stranger{
			Address: m.GetAddress(), Instance: m.GetInstance(), Identity: m.GetIdentity(), Action: m.GetAction(),
			Needed: auth.Role(m.GetNeeded()).String(), At: m.GetAt().AsTime(), Node: m.GetNode(),
		}
	}), resp.GetSilent(), err
}
