// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"strings"
	"unicode/utf8"

	"github.com/hawserdb/hawser"
)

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
		return Rule{}, invalid("prefix", prefix, "needs a namespace")
	}
	if role == Admin && namespace != "" {
		return Rule{}, invalid("role", "admin", "applies to the whole cluster: name no namespace, or grant operate")
	}
	prefix, err := hawser.NewPrefix(prefix)
	if err != nil {
		return Rule{}, err
	}
	return Rule{Identity: identity, Role: role, Namespace: namespace, Prefix: strings.TrimSuffix(prefix, "/")}, nil
}

// RecordPrefix is the prefix under which programs store recovery records. The record for crew/a is
// recovery/crew/a; see client/agent.
const RecordPrefix = "recovery/"

// Covers reports whether r applies to all agents under prefix in namespace. Prefixes match whole
// segments: "crew" covers "crew" and "crew/a", but not "crew2". A rule for an agent also covers its
// recovery record, because the process that runs crew/a writes recovery/crew/a. An empty namespace
// means the whole cluster.
func (r Rule) Covers(namespace, prefix string) bool {
	if r.Namespace == "" {
		return true
	}
	return r.Namespace == namespace && (within(r.Prefix, prefix) || within(r.Prefix, strings.TrimPrefix(prefix, RecordPrefix)))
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
		if r.Namespace != hawser.DefaultNamespace {
			flags = []string{"--namespace", r.Namespace}
		}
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
		return invalid("identity", strings.ToValidUTF8(name, "?"), "is not UTF-8")
	}
	for _, r := range name {
		if r <= ' ' || r >= 0x7f {
			return invalid("identity", name, "may hold only letters, digits and punctuation of ASCII")
		}
	}
	return nil
}
