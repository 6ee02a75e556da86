// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"slices"
	"strings"
)

// Rules is an immutable set of rules, indexed by identity.
type Rules struct {
	byIdentity map[string][]Rule
}

// NewRules returns a set of the given rules. It does not retain the slice.
func NewRules(rules []Rule) *Rules {
	r := &Rules{byIdentity: map[string][]Rule{}}
	for _, rule := range rules {
		r.byIdentity[rule.Identity] = append(r.byIdentity[rule.Identity], rule)
	}
	return r
}

// Decide returns a rule that grants identity at least the role need on every agent under prefix in
// namespace, and reports whether one exists. An empty namespace means the whole cluster. Decide
// does not allocate.
func (r *Rules) Decide(identity string, need Role, namespace, prefix string) (Rule, bool) {
	for _, rule := range r.byIdentity[identity] {
		if rule.Role >= need && rule.Covers(namespace, prefix) {
			return rule, true
		}
	}
	return Rule{}, false
}

// Some returns a rule that grants identity at least the role need on some agent in namespace, or in
// any namespace if namespace is empty.
func (r *Rules) Some(identity string, need Role, namespace string) (Rule, bool) {
	for _, rule := range r.byIdentity[identity] {
		if rule.Role >= need && (namespace == "" || rule.Namespace == "" || rule.Namespace == namespace) {
			return rule, true
		}
	}
	return Rule{}, false
}

// Of returns the rules of an identity. The caller must not change them.
func (r *Rules) Of(identity string) []Rule { return r.byIdentity[identity] }

// Parts returns the non-overlapping prefixes under prefix on which identity has at least the role
// need. If the role covers all of prefix, the result is prefix alone.
func (r *Rules) Parts(identity string, need Role, namespace, prefix string) []string {
	if _, ok := r.Decide(identity, need, namespace, prefix); ok {
		return []string{prefix}
	}
	var found, parts []string
	for _, rule := range r.byIdentity[identity] {
		if rule.Role >= need && rule.Namespace == namespace {
			found = append(found, rule.Prefix, RecordPrefix+rule.Prefix)
		}
	}
	slices.Sort(found) // a prefix comes before those within it
	for _, part := range found {
		if within(strings.TrimSuffix(prefix, "/"), part) && !slices.ContainsFunc(parts, func(above string) bool { return within(above, part) }) {
			parts = append(parts, part)
		}
	}
	return parts
}
