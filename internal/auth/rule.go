// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/layout"
	"github.com/hawserdb/hawser/internal/suggest"
)

// Role is a level of permission on the agents that a rule covers. Each role includes the lower
// ones. The values are persisted and sent over the network.
type Role uint8

// These are the roles, from the least to the most privileged.
const (
	// None allows nothing. A request that requires None needs no authentication.
	None Role = iota
	// Read allows reading states, messages, claims and events.
	Read
	// Write allows the normal work of agents: saves, claims, effects, messages and votes.
	Write
	// Operate allows managing agents: retention, rollbacks, removals and archives.
	Operate
	// Admin allows changing nodes, tokens and rules. It can only be granted on the whole cluster.
	Admin
)

var roles = [...]string{None: "none", Read: "read", Write: "write", Operate: "operate", Admin: "admin"}

// String returns the name of the role.
func (r Role) String() string {
	if int(r) < len(roles) {
		return roles[r]
	}
	return fmt.Sprintf("role %d", uint8(r))
}

// ParseRole returns the role with the name. Errors match [hawser.ErrInvalid].
func ParseRole(name string) (Role, error) {
	for r := Read; r <= Admin; r++ {
		if roles[r] == name {
			return r, nil
		}
	}
	return None, invalid("role", name, "must be read, write, operate or admin")
}

func invalid(what, value, why string) error {
	return &hawser.Error{Code: hawser.CodeInvalid, Op: what, Key: value, Msg: why}
}

// MaxIdentity is the maximum length of an identity in bytes.
const MaxIdentity = 128

// Rule gives an identity a role for some agents.
type Rule struct {
	Identity string
	Role     Role
	// Namespace is the agents' namespace. Empty means every namespace.
	Namespace string
	// Prefix matches whole leading segments of agent names. Empty means every agent in the
	// namespace.
	Prefix string
}

// NewRule validates and returns a rule. It normalizes the prefix and removes a trailing slash.
// Errors match [hawser.ErrInvalid].
func NewRule(identity string, role Role, namespace, prefix string) (Rule, error) {
	if err := CheckIdentity(identity); err != nil {
		return Rule{}, err
	}
	if role < Read || role > Admin {
		return Rule{}, invalid("role", role.String(), "must be read, write, operate or admin")
	}
	if namespace != "" {
		if err := hawser.CheckNamespace(namespace); err != nil {
			return Rule{}, err
		}
	} else if prefix != "" {
		return Rule{}, invalid("prefix", prefix, "requires a namespace")
	}
	if role == Admin && namespace != "" {
		return Rule{}, invalid("role", "admin", "applies to the whole cluster: omit the namespace, or grant operate")
	}
	prefix, err := hawser.NewPrefix(prefix)
	if err != nil {
		return Rule{}, err
	}
	return Rule{Identity: identity, Role: role, Namespace: namespace, Prefix: strings.TrimSuffix(prefix, "/")}, nil
}

// Covers reports whether r applies to all agents under prefix in namespace. Prefixes match whole
// segments: "crew" covers "crew" and "crew/a", but not "crew2". A rule for an agent also covers its
// recovery record, because the process that runs crew/a writes recovery/crew/a. An empty namespace
// means the whole cluster.
func (r Rule) Covers(namespace, prefix string) bool {
	if r.Namespace == "" {
		return true
	}
	return r.Namespace == namespace && (within(r.Prefix, prefix) || within(r.Prefix, strings.TrimPrefix(prefix, layout.RecordPrefix)))
}

// within reports whether name is prefix or lies below it.
func within(prefix, name string) bool {
	rest, ok := strings.CutPrefix(name, prefix)
	return ok && (prefix == "" || rest == "" || rest[0] == '/')
}

// String returns a description such as "write on default/crew for ci-runner".
func (r Rule) String() string {
	place := "the cluster"
	if r.Namespace != "" {
		place = r.Namespace + "/" + r.Prefix
	}
	return r.Role.String() + " on " + place + " for " + r.Identity
}

// Grant returns the command line that creates the rule.
func (r Rule) Grant() string {
	var flags []string
	arguments := []string{r.Identity, r.Role.String()}
	switch {
	case r.Role == Admin:
	case r.Namespace == "":
		flags = []string{"--everywhere"}
	default:
		if r.Prefix != "" {
			arguments = append(arguments, r.Prefix)
		}
		flags = suggest.NamespaceFlags(r.Namespace)
	}
	return string(hawser.Suggest("hawser access grant", arguments, flags...))
}

// CheckIdentity returns an error that matches [hawser.ErrInvalid] unless name
// is 1 to 128 bytes of printable text without spaces.
func CheckIdentity(name string) error {
	switch {
	case name == "":
		return invalid("identity", name, "is empty")
	case len(name) > MaxIdentity:
		return invalid("identity", strings.ToValidUTF8(name[:MaxIdentity/2], "?")+"...", "is longer than 128 bytes")
	case !utf8.ValidString(name):
		return invalid("identity", strings.ToValidUTF8(name, "?"), "is not valid UTF-8")
	}
	for _, r := range name {
		if r <= ' ' || r >= 0x7f {
			return invalid("identity", name, "must contain only ASCII letters, digits and punctuation")
		}
	}
	return nil
}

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
			found = append(found, rule.Prefix, layout.RecordPrefix+rule.Prefix)
		}
	}
	slices.Sort(found) // sorting puts each prefix before the longer prefixes under it
	for _, part := range found {
		if within(strings.TrimSuffix(prefix, "/"), part) && !slices.ContainsFunc(parts, func(above string) bool { return within(above, part) }) {
			parts = append(parts, part)
		}
	}
	return parts
}
