// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package queue

import (
	"maps"
	"slices"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/access"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/auth"
)

// A limit that belongs to one prefix, its scope, has the key "@SCOPE//NAME". No agent name contains
// "//". These marks are part of [table.Level5] and must not change.
const scopeMark, scopeEnd = "@", "//"

// splitScope splits a limit key into its scope and its name. The scope of a shared limit is empty.
func splitScope(key string) (scope, name string) {
	if rest, ok := strings.CutPrefix(key, scopeMark); ok {
		if scope, name, ok = strings.Cut(rest, scopeEnd); ok && scope != "" && name != "" {
			return scope, name
		}
	}
	return "", key
}

// IsInScope reports whether labels name no limit, or a limit that belongs to scope or to a longer
// prefix under it.
func IsInScope(labels map[string]string, scope string) bool {
	key := labels[hawser.LabelLimit]
	own, _ := splitScope(key)
	return !isKeyText(key) || own != "" && IsUnder(own, scope)
}

// InScope returns the labels to store for agent id if the writer may write only the agents under
// scope. Their limit, if they name one, belongs to scope. InScope does not modify labels. The error
// is a refusal of the operation op.
func InScope(op string, id hawser.AgentID, labels map[string]string, scope string) (map[string]string, error) {
	if IsInScope(labels, scope) {
		return labels, nil
	}
	_, name := splitScope(labels[hawser.LabelLimit])
	key := scopeMark + scope + scopeEnd + name
	if len(key) > maxLabel {
		return nil, hawser.Errorf(hawser.CodeInvalid, op, id.String(),
			"the limit belongs to the prefix %q, and with that prefix its name has %d bytes, but may have %d; shorten the name", scope, len(key), maxLabel)
	}
	labels = maps.Clone(labels)
	labels[hawser.LabelLimit] = key
	return labels, nil
}

// KeepsLimit reports whether a save with these labels leaves an agent in the same queue and under
// the same limit, with the same numbers. A label [hawser.LabelLease] does not keep the limit,
// because it takes a slot without a claim.
func (x Index) KeepsLimit(id hawser.AgentID, labels map[string]string) (bool, error) {
	a, err := x.Agent(id)
	if err != nil || a.Live == 0 || labels[hawser.LabelLease] != "" {
		return false, err
	}
	head, err := x.Record(id, a.Live)
	if err != nil || head == nil {
		return false, table.DamagedOr(err, "record", id, a.Live)
	}
	isChanged := func(name string) bool { return labels[name] != head.Labels[name] }
	if slices.ContainsFunc([]string{hawser.LabelLimit, hawser.LabelConcurrency, hawser.LabelRate, hawser.LabelLimitDefinition}, isChanged) {
		return false, nil
	}
	was, _, err := x.rulesOf(id, head)
	if err != nil {
		return false, err
	}
	is, _, err := x.rulesOf(id, &table.VersionRecord{Labels: labels})
	return is.prefix == was.prefix && is.topic == was.topic, err
}

// keyIn returns the key under which a limit counts in the queues of prefix. A writer that may write
// the whole prefix shares the limits of the prefix, so its scope is dropped.
func (x Index) keyIn(prefix, key string) string {
	if scope, name := splitScope(key); scope != "" && IsUnder(prefix, scope) && x.State.Level >= table.Level5 {
		return name
	}
	return key
}

// checkHolder takes a claimed agent out of its limit if the holder may not use that limit. e is the
// agent's new entry. The decision lasts until the claim, the queue's prefix or the limit changes.
func (x Index) checkHolder(a *table.Agent, old, e *entry, isNewClaim bool) error {
	if e.limit == "" || x.isGranting || x.State.Level < table.Level5 {
		return nil
	}
	isSame := !isNewClaim && old.isRunning && old.lease.IsZero() && old.prefix == e.prefix
	if isSame && old.limit == e.limit {
		return nil
	}
	if !isSame || old.uncounted != e.limit {
		if may, err := x.holderMayUse(a, e); may || err != nil {
			return err
		}
	}
	e.uncounted, e.terms = e.limit, terms{}
	return nil
}

// holderMayUse reports whether the identity that has claimed an agent may write all agents that can
// share the limit of entry e.
func (x Index) holderMayUse(a *table.Agent, e *entry) (bool, error) {
	identity, err := claim.Claims{Tx: x.Tx}.Identity(a)
	if err != nil || identity == "" {
		return true, err
	}
	rec, err := access.Read(x.Tx)
	if err != nil || !rec.Enforced {
		return true, err
	}
	scope, _ := splitScope(e.limit)
	return slices.ContainsFunc(rec.Rules, func(r auth.Rule) bool {
		return r.Identity == identity && r.Role >= auth.Write && (r.Namespace == "" || r.Namespace == a.ID.Namespace) &&
			(IsUnder(e.prefix, r.Prefix) || scope != "" && IsUnder(scope, r.Prefix))
	}), nil
}
