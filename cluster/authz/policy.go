// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package authz

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/cluster/condition"
	"github.com/hawserdb/hawser/fsm/access"
	"github.com/hawserdb/hawser/internal/auth"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// policy is an immutable, indexed copy of the state machine's tokens and rules.
type policy struct {
	enforced bool
	tokens   map[auth.Hash]access.Token
	rules    *auth.Rules
	// tokenHashes maps the ID of each token to its key in tokens.
	tokenHashes map[access.TokenID]auth.Hash
	// ending holds the tokens that will expire and have no replacement.
	ending []condition.Token
}

func newPolicy(r *access.Record) *policy {
	p := &policy{enforced: r.Enforced, tokens: make(map[auth.Hash]access.Token, len(r.Tokens)), rules: auth.NewRules(r.Rules)}
	p.tokenHashes = make(map[access.TokenID]auth.Hash, len(r.Tokens))
	lives := make([]condition.Token, len(r.Tokens))
	for i, t := range r.Tokens {
		p.tokens[t.Hash], p.tokenHashes[t.ID] = t, t.Hash
		lives[i].Identity, lives[i].Begins = t.Identity, time.Unix(0, t.Created)
		if t.Expires != 0 {
			lives[i].Ends = time.Unix(0, t.Expires)
		}
	}
	p.ending = condition.Unreplaced(lives)
	return p
}

// ExpiringTokens returns the tokens that will expire and have no replacement, without their IDs. The caller
// must not modify the slice.
func (g *Guard) ExpiringTokens() []condition.Token { return g.current.Load().ending }

// checkProof returns an error unless the caller is authenticated.
func (p *policy) checkProof(c *caller, now time.Time) error {
	switch {
	case c.fault != "":
		return unauthenticated(c.fault)
	case c.Proof == auth.Certificate:
		return nil
	case c.Proof == auth.Nothing:
		return unauthenticated("authentication required: send a token (authorization: Bearer TOKEN) or a client certificate")
	}
	if t, ok := p.tokens[c.hash]; !ok || t.Identity != c.Identity || !t.IsLive(now.UnixNano()) {
		return unauthenticated("the token is unknown, revoked or expired")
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
	q := permissionCheck{rules: p.rules, identity: c.Identity, row: row}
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

// permissionCheck checks the permissions that a request needs. err holds the first failure.
type permissionCheck struct {
	rules    *auth.Rules
	identity string
	row      *Row
	err      error
	// lacks reports whether the caller would still lack the permission under the given rules. It is
	// nil if the caller lacks no permission.
	lacks func(*auth.Rules) bool
}

// need checks that the caller has the role for all agents of a namespace whose names begin with
// prefix. An empty namespace means the whole cluster.
func (q *permissionCheck) need(role auth.Role, namespace, prefix string) {
	if q.err != nil {
		return
	}
	if _, ok := q.rules.Decide(q.identity, role, namespace, prefix); !ok {
		q.lacks = func(rules *auth.Rules) bool {
			_, ok := rules.Decide(q.identity, role, namespace, prefix)
			return !ok
		}
		place := ofCluster
		if namespace != "" {
			place = namespace + "/" + prefix
		}
		wanted := auth.Rule{Identity: q.identity, Role: role, Namespace: namespace, Prefix: strings.TrimSuffix(prefix, "/")}
		lacks := fmt.Sprintf("%s lacks the role %s", q.identity, role)
		if parts := q.parts(wanted); len(parts) > 0 {
			lacks = fmt.Sprintf("%s has the role %s only for %s", q.identity, role, strings.Join(parts, ", "))
		}
		next := "an administrator can grant it: " + wanted.Grant()
		if role >= auth.Admin {
			lacks, next = q.identity+" is not an administrator", "ask an administrator to do this"
		}
		q.err = &hawser.Error{Code: hawser.CodePermissionDenied, Op: q.row.Action, Key: place, Msg: lacks + "; " + next}
	}
}

// maxParts is the maximum number of prefixes that a denial lists.
const maxParts = 5

// parts returns the name prefixes for which the caller has the role, among the agents that the rule
// wanted covers.
func (q *permissionCheck) parts(wanted auth.Rule) (parts []string) {
	for _, rule := range q.rules.Of(q.identity) {
		if rule.Role < wanted.Role || !wanted.Covers(rule.Namespace, rule.Prefix) {
			continue
		}
		if len(parts) == maxParts {
			return append(parts, "others")
		}
		parts = append(parts, rule.Namespace+"/"+rule.Prefix)
	}
	return parts
}

// agent checks that the caller has the role for one agent, or for a lock or cut, which are named
// like agents.
func (q *permissionCheck) agent(role auth.Role, m *hawserv1.Agent) {
	if q.err != nil {
		return
	}
	namespace, name := m.GetNamespace(), m.GetName()
	if namespace == "" || !isASCII(name) {
		id, err := wire.AgentFromProto(m)
		if err != nil {
			q.err = err
			return
		}
		namespace, name = id.Namespace, id.Name
	}
	q.need(role, namespace, name)
}

// readBeforeWrite requires read access to one agent. Programs often make such a read before they
// change the agent, so a denial also suggests the write role.
func (q *permissionCheck) readBeforeWrite(m *hawserv1.Agent) {
	if q.agent(auth.Read, m); q.err != nil {
		q.advise("to allow changes too, grant write instead of read")
	}
}

// within checks that the caller has the role for all agents under a prefix.
func (q *permissionCheck) within(role auth.Role, namespace, prefix string) {
	if q.err != nil {
		return
	}
	if !isASCII(prefix) {
		if prefix, q.err = hawser.NewPrefix(prefix); q.err != nil {
			return
		}
	}
	q.need(role, inNamespace(namespace), prefix)
}

// somewhere checks that the caller has the role for at least one agent of a namespace, or of any
// namespace if namespace is empty.
func (q *permissionCheck) somewhere(role auth.Role, namespace string) {
	if q.err != nil {
		return
	}
	lacks := func(rules *auth.Rules) bool {
		_, ok := rules.Some(q.identity, role, namespace)
		return !ok
	}
	if !lacks(q.rules) {
		return
	}
	q.lacks = lacks
	grant := auth.Rule{Identity: q.identity, Role: role, Namespace: cmp.Or(namespace, hawser.DefaultNamespace), Prefix: "PREFIX"}.Grant()
	q.err = hawser.Errorf(hawser.CodePermissionDenied, q.row.Action, namespace, "%s has the role %s for no agent; an administrator can grant it: %s", q.identity, role, grant)
}

// partly checks that the caller may read at least some of the agents under a prefix.
func (q *permissionCheck) partly(namespace, prefix string) {
	if q.err != nil {
		return
	}
	if !isASCII(prefix) {
		if prefix, q.err = hawser.NewPrefix(prefix); q.err != nil {
			return
		}
	}
	lacks := func(rules *auth.Rules) bool {
		return len(rules.Parts(q.identity, auth.Read, inNamespace(namespace), prefix)) == 0
	}
	if lacks(q.rules) {
		q.within(auth.Read, namespace, prefix)
		q.lacks = lacks
	}
}

// advise appends text to the error message, if the check has failed with a permission error.
func (q *permissionCheck) advise(text string) {
	if refusal, ok := errors.AsType[*hawser.Error](q.err); ok && refusal.Code == hawser.CodePermissionDenied {
		refusal.Msg += "; " + text
	}
}

func inNamespace(namespace string) string {
	if namespace == "" {
		return hawser.DefaultNamespace
	}
	return namespace
}

// isASCII reports whether name is ASCII, and so needs no Unicode normalization.
func isASCII(name string) bool {
	for i := range len(name) {
		if name[i] >= 0x80 {
			return false
		}
	}
	return true
}
