// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package access

import (
	"fmt"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/audit"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/auth"
)

// These limits are part of [table.Level2] and must not change. They are low because all tokens and
// rules are stored in one record.
const (
	maxAccessTokens = 2_000
	maxAccessRules  = 2_000
)

// AddToken adds a token. It is idempotent.
type AddToken struct {
	ID       TokenID
	Hash     auth.Hash
	Identity string
	// Expires is the expiry in Unix nanoseconds of machine time, or 0 if the token never expires.
	Expires int64
	// Admin also makes the identity an administrator.
	Admin bool
}

// EndTokens revokes one token, or all tokens of an identity. Result.Pruned counts the revoked
// tokens.
type EndTokens struct {
	// ID identifies the token to revoke. If ID is zero, all tokens of Identity are revoked.
	ID       TokenID
	Identity string
}

// SetRule grants an identity a role on a set of agents. It replaces any rule that has the same
// identity, namespace and prefix. The role [auth.None] removes the rule. Result.Released reports
// whether a rule existed.
type SetRule struct{ auth.Rule }

// Enforce turns access control on or off. While it is on, every call needs a rule that allows it.
type Enforce struct{ On bool }

// Fields implements [table.Record].
func (a *AddToken) Fields(f *table.Fields) {
	f.Raw(a.ID[:])
	f.Raw(a.Hash[:])
	f.String(&a.Identity)
	f.Int63(&a.Expires)
	f.Bool(&a.Admin)
}

// Traits implements fsm.Treated.
func (a *AddToken) Traits() table.Traits { return table.Traits{DuringImport: true, SetsAccess: true} }

// Note implements [audit.Noted].
func (a *AddToken) Note() *audit.Note {
	n := &audit.Note{Action: "create token", Detail: fmt.Sprintf("%x for %s", a.ID, a.Identity)}
	if a.Admin {
		n.Detail += ", which may do everything"
	}
	return n
}

// Fields implements [table.Record].
func (e *EndTokens) Fields(f *table.Fields) {
	f.Raw(e.ID[:])
	f.String(&e.Identity)
}

// Traits implements fsm.Treated.
func (e *EndTokens) Traits() table.Traits {
	return table.Traits{DuringImport: true, SetsAccess: true}
}

// Note implements [audit.Noted].
func (e *EndTokens) Note() *audit.Note {
	if e.Identity != "" {
		return &audit.Note{Action: "revoke tokens", Detail: "of " + e.Identity}
	}
	return &audit.Note{Action: "revoke token", Detail: fmt.Sprintf("%x", e.ID)}
}

// Fields implements [table.Record].
func (s *SetRule) Fields(f *table.Fields) { ruleFields(f, &s.Rule) }

// Traits implements fsm.Treated.
func (s *SetRule) Traits() table.Traits {
	t := table.Traits{DuringImport: true, SetsAccess: true}
	if s.Role != auth.None {
		t.New = table.NewName{Op: "grant", ID: hawser.AgentID{Namespace: s.Namespace, Name: s.Prefix}, IsPrefix: true}
	}
	return t
}

// Note implements [audit.Noted].
func (s *SetRule) Note() *audit.Note {
	return &audit.Note{Action: "set access rule", Subject: hawser.AgentID{Namespace: s.Namespace, Name: s.Prefix}, Detail: s.String()}
}

// Fields implements [table.Record].
func (e *Enforce) Fields(f *table.Fields) { f.Bool(&e.On) }

// Traits implements fsm.Treated.
func (e *Enforce) Traits() table.Traits { return table.Traits{DuringImport: true, SetsAccess: true} }

// Note implements [audit.Noted].
func (e *Enforce) Note() *audit.Note {
	if e.On {
		return &audit.Note{Action: "switch on access control"}
	}
	return &audit.Note{Action: "switch off access control"}
}

// Apply adds a token, and removes those of the same identity that have expired. From
// [table.Level8] on, it removes all expired tokens at the limit.
func (a *AddToken) Apply(tx *table.Tx) (table.Result, error) {
	if a.ID == (TokenID{}) || a.Hash == (auth.Hash{}) || !table.ValidPart(a.Identity) {
		return tx.Refuse(table.Invalid("create token", "invalid token id, hash or identity"))
	}
	r, err := Read(tx)
	if err != nil {
		return table.Result{}, err
	}
	if i, there := r.token(a.ID); there {
		if r.Tokens[i].Hash != a.Hash {
			return tx.Refuse(&hawser.Error{Code: hawser.CodeRequestMismatch, Op: "create token", Key: a.Identity, Msg: "another token already has this id"})
		}
		res := tx.Result()
		res.Repeated = true
		return res, nil
	}
	now := tx.State.Time
	if a.Expires != 0 && a.Expires <= now {
		return tx.Refuse(table.Invalid("create token", "the expiry time is in the past according to the cluster's clock"))
	}
	r.Tokens = slices.DeleteFunc(r.Tokens, func(t Token) bool { return t.Identity == a.Identity && !t.IsLive(now) })
	if len(r.Tokens) >= maxAccessTokens && tx.State.Level >= table.Level8 {
		r.Tokens = slices.DeleteFunc(r.Tokens, func(t Token) bool { return !t.IsLive(now) })
	}
	if len(r.Tokens) >= limit(tx, maxAccessTokens) {
		return tx.Refuse(tooMany("create token", a.Identity, len(r.Tokens), "tokens"))
	}
	if a.Admin && !r.grant(tx, auth.Rule{Identity: a.Identity, Role: auth.Admin}) {
		return tx.Refuse(tooMany("create token", a.Identity, len(r.Rules), "rules"))
	}
	i, _ := r.token(a.ID)
	r.Tokens = slices.Insert(r.Tokens, i, Token{ID: a.ID, Hash: a.Hash, Identity: a.Identity, Created: now, Expires: a.Expires})
	r.put(tx)
	return tx.Result(), nil
}

// limit returns the max number of tokens or rules. From [table.Level8] on, a restore may exceed the usual
// limit, because it adds those of a full cluster to the new cluster's own.
func limit(tx *table.Tx, usual int) int {
	if tx.State.Importing && tx.State.Level >= table.Level8 {
		return 2 * usual
	}
	return usual
}

// grant sets a rule. It reports false if the limit on rules is reached.
func (r *Record) grant(tx *table.Tx, rule auth.Rule) bool {
	i, there := r.rule(rule)
	switch {
	case there:
		r.Rules[i] = rule
	case len(r.Rules) >= limit(tx, maxAccessRules):
		return false
	default:
		r.Rules = slices.Insert(r.Rules, i, rule)
	}
	return true
}

// Apply removes tokens.
func (e *EndTokens) Apply(tx *table.Tx) (table.Result, error) {
	r, err := Read(tx)
	if err != nil {
		return table.Result{}, err
	}
	before := len(r.Tokens)
	r.Tokens = slices.DeleteFunc(r.Tokens, func(t Token) bool {
		return t.ID == e.ID || e.ID == (TokenID{}) && e.Identity != "" && t.Identity == e.Identity
	})
	ended := before - len(r.Tokens)
	if ended > 0 {
		r.put(tx)
	}
	res := tx.Result()
	res.Pruned = uint64(ended)
	return res, nil
}

// Apply sets or removes a rule. The last administrator cannot be removed while rules are enforced.
func (s *SetRule) Apply(tx *table.Tx) (table.Result, error) {
	if !table.ValidPart(s.Identity) || s.Namespace != "" && !table.ValidPart(s.Namespace) || s.Prefix != "" && !table.ValidPart(s.Prefix) ||
		s.Role > auth.Admin || s.Role == auth.Admin && s.Namespace != "" || s.Prefix != "" && s.Namespace == "" {
		return tx.Refuse(table.Invalid("access rule", "invalid identity, role, namespace or prefix"))
	}
	r, err := Read(tx)
	if err != nil {
		return table.Result{}, err
	}
	i, there := r.rule(s.Rule)
	res := tx.Result()
	res.Released = there
	switch {
	case s.Role == auth.None && !there, there && r.Rules[i] == s.Rule:
		return res, nil
	case s.Role == auth.None:
		r.Rules = slices.Delete(r.Rules, i, i+1)
	case !r.grant(tx, s.Rule):
		return tx.Refuse(tooMany("access rule", s.Identity, len(r.Rules), "rules"))
	}
	if r.Enforced && !r.hasAdmin() {
		return tx.Refuse(&hawser.Error{
			Code: hawser.CodeRefused, Op: "access rule", Key: s.Identity, Msg: "this identity is the last administrator; add another administrator first, or disable access control",
		})
	}
	r.put(tx)
	res = tx.Result()
	res.Released = there
	return res, nil
}

// Apply turns enforcement on or off. Turning it on requires that an administrator exists.
func (e *Enforce) Apply(tx *table.Tx) (table.Result, error) {
	r, err := Read(tx)
	if err != nil || r.Enforced == e.On {
		return tx.Result(), err
	}
	if e.On && !r.hasAdmin() {
		return tx.Refuse(&hawser.Error{Code: hawser.CodeRefused, Op: "enable access control", Msg: "the cluster has no administrator; create an administrator token first"})
	}
	r.Enforced = e.On
	r.put(tx)
	return tx.Result(), nil
}

func tooMany(op, identity string, n int, what string) error {
	return hawser.Errorf(hawser.CodeRefused, op, identity, "the cluster has reached its limit of %d %s; revoke some", n, what)
}
