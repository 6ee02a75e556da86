// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package authz

import (
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/condition"
	"github.com/hawserdb/hawser/fsm/access"
	"github.com/hawserdb/hawser/internal/auth"
)

// policy is an immutable, indexed copy of the state machine's tokens and rules.
type policy struct {
	enforced bool
	tokens   map[auth.Hash]access.Token
	rules    *auth.Rules
	// ending holds the tokens that will expire and have no replacement.
	ending []condition.Token
}

func newPolicy(r *access.Record) *policy {
	p := &policy{enforced: r.Enforced, tokens: make(map[auth.Hash]access.Token, len(r.Tokens)), rules: auth.NewRules(r.Rules)}
	lives := make([]condition.Token, len(r.Tokens))
	for i, t := range r.Tokens {
		p.tokens[t.Hash] = t
		lives[i].Identity, lives[i].Begins = t.Identity, time.Unix(0, t.Created)
		if t.Expires != 0 {
			lives[i].Ends = time.Unix(0, t.Expires)
		}
	}
	p.ending = condition.Unreplaced(lives)
	return p
}

// Ending returns the tokens that will expire and have no replacement, without their IDs. The caller
// must not modify the slice.
func (g *Guard) Ending() []condition.Token { return g.current.Load().ending }

// checkProof returns an error unless the caller is authenticated.
func (p *policy) checkProof(c *caller, now time.Time) error {
	switch {
	case c.fault != "":
		return unauthenticated(c.fault)
	case c.Proof == auth.Certificate:
		return nil
	case c.Proof == auth.Nothing:
		return unauthenticated("this cluster wants to know who calls: show a token (authorization: Bearer TOKEN) or a client certificate")
	}
	if t, ok := p.tokens[c.hash]; !ok || t.Identity != c.Identity || !t.IsLive(now.UnixNano()) {
		return unauthenticated("the token is not known here, was revoked, or has expired")
	}
	return nil
}

// decide returns an error unless the caller may make the call.
func (p *policy) decide(c *caller, row *Row, req any, now time.Time) error {
	if row.isOpen() {
		return nil
	}
	if err := p.checkProof(c, now); err != nil {
		return err
	}
	q := question{rules: p.rules, identity: c.Identity, row: row}
	row.ask(&q, req)
	return q.err
}

// seesAll reports whether an identity may read everything, so that nothing has to be hidden.
func (p *policy) seesAll(identity string) bool {
	_, ok := p.rules.Decide(identity, auth.Read, "", "")
	return ok
}

func unauthenticated(why string) error {
	return &hawser.Error{Code: hawser.CodeUnauthenticated, Op: "call", Msg: why}
}
