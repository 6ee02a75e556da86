// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package authz

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/auth"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// permissionCheck checks the permissions that a request needs. err holds the first failure.
type question struct {
	rules    *auth.Rules
	identity string
	row      *Row
	err      error
	// lacks reports whether the missing permission would also be missing under other rules. It is
	// nil if no permission is missing.
	lacks func(*auth.Rules) bool
}

// need requires a role for all agents of a namespace whose names begin with prefix. An empty
// namespace means the whole cluster.
func (q *question) need(role auth.Role, namespace, prefix string) {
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
		lacks := fmt.Sprintf("%s lacks the role %s there", q.identity, role)
		if parts := q.parts(wanted); len(parts) > 0 {
			lacks = fmt.Sprintf("%s has the role %s only for %s", q.identity, role, strings.Join(parts, ", "))
		}
		next := "an administrator can grant it: " + wanted.Grant()
		if role >= auth.Admin {
			lacks, next = q.identity+" is no administrator", "ask one to do it"
		}
		q.err = &hawser.Error{Code: hawser.CodePermissionDenied, Op: q.row.Action, Key: place, Msg: lacks + "; " + next}
	}
}

// maxParts is the maximum number of prefixes that a denial lists.
const maxParts = 5

// parts returns the prefixes within wanted for which the caller has the role.
func (q *question) parts(wanted auth.Rule) (parts []string) {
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

// agent requires a role for one agent, or for a lock or cut, which are named like agents.
func (q *question) agent(role auth.Role, m *hawserv1.Agent) {
	if q.err != nil {
		return
	}
	namespace, name := m.GetNamespace(), m.GetName()
	if namespace == "" || !isPlain(name) {
		id, err := wire.AgentFromProto(m)
		if err != nil {
			q.err = err
			return
		}
		namespace, name = id.Namespace, id.Name
	}
	q.need(role, namespace, name)
}

// readBeforeWrite requires read access to one agent, for a call that programs also make before a
// change. A denial also suggests the write role.
func (q *question) look(m *hawserv1.Agent) {
	if q.agent(auth.Read, m); q.err != nil {
		q.advise("to change it too, write instead of read")
	}
}

// within requires a role for all agents under a prefix.
func (q *question) within(role auth.Role, namespace, prefix string) {
	if q.err != nil {
		return
	}
	if !isPlain(prefix) {
		if prefix, q.err = hawser.NewPrefix(prefix); q.err != nil {
			return
		}
	}
	q.need(role, inNamespace(namespace), prefix)
}

// somewhere requires a role for at least one agent of a namespace, or of any namespace if namespace
// is empty.
func (q *question) somewhere(role auth.Role, namespace string) {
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
	q.err = &hawser.Error{
		Code: hawser.CodePermissionDenied, Op: q.row.Action, Key: namespace,
		Msg: fmt.Sprintf("%s has the role %s for no agent; an administrator can grant it: %s", q.identity, role, grant),
	}
}

// partly requires read access to at least some of the agents under a prefix.
func (q *question) partly(namespace, prefix string) {
	if q.err != nil {
		return
	}
	if !isPlain(prefix) {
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

// advise appends advice to a denial.
func (q *question) advise(text string) {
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
func isPlain(name string) bool {
	for i := range len(name) {
		if name[i] >= 0x80 {
			return false
		}
	}
	return true
}
