// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package hawser

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
)

// DefaultNamespace is the namespace that is used if none is specified.
const DefaultNamespace = "default"

// AgentID identifies an agent, independently of the process that runs it. Create one with
// [NewAgentID]; the zero value is not a valid id. Values are comparable, and equal values identify
// the same agent.
type AgentID struct {
	// Namespace isolates agents of different teams or purposes.
	Namespace string
	// Name is 1 to 512 bytes of UTF-8 in normal form C, with segments separated by slashes. It
	// contains no control or format characters, except for the zero-width joiner and non-joiner
	// where a script or an emoji needs them.
	Name string
}

// NewAgentID returns the id of the agent namespace/name. An empty namespace means
// [DefaultNamespace]. The name is converted to Unicode normal form C, so that each name has one
// spelling. Errors match [ErrInvalid].
func NewAgentID(namespace, name string) (AgentID, error) {
	if namespace == "" {
		namespace = DefaultNamespace
	}
	if err := CheckNamespace(namespace); err != nil {
		return AgentID{}, err
	}
	if utf8.ValidString(name) && len(name) <= MaxAgentName {
		name = norm.NFC.String(name)
	}
	if err := checkName(name); err != nil {
		return AgentID{}, err
	}
	return AgentID{Namespace: namespace, Name: name}, nil
}

// String returns "namespace/name" for display. Programs should use the two fields.
func (a AgentID) String() string { return a.Namespace + "/" + a.Name }

// IsZero reports whether a is the zero value.
func (a AgentID) IsZero() bool { return a == AgentID{} }

// CheckNamespace returns an error that matches [ErrInvalid] unless ns is 1 to
// 64 bytes of lower-case letters, digits, '-', '_' and '.', and starts with a
// letter or digit.
func CheckNamespace(ns string) error {
	switch {
	case ns == "":
		return invalid("namespace", ns, "is empty")
	case len(ns) > MaxNamespace:
		return invalid("namespace", ns[:MaxNamespace]+"...", "is longer than 64 bytes")
	}
	for i := range len(ns) {
		c := ns[i]
		alnum := 'a' <= c && c <= 'z' || '0' <= c && c <= '9'
		if !alnum && (i == 0 || !strings.ContainsRune("-_.", rune(c))) {
			return invalid("namespace", ns, "may hold only a-z, 0-9, '-', '_' and '.', and starts with a letter or digit")
		}
	}
	return nil
}

// NewPrefix returns prefix in Unicode normal form C, like agent names. It returns an error that
// matches [ErrInvalid] unless prefix consists of whole segments of a valid name. The empty prefix
// matches every agent.
func NewPrefix(prefix string) (string, error) {
	if prefix == "" {
		return "", nil
	}
	if utf8.ValidString(prefix) && len(prefix) <= MaxAgentName {
		prefix = norm.NFC.String(prefix)
	}
	return prefix, checkName(strings.TrimSuffix(prefix, "/"))
}

func checkName(name string) error {
	switch {
	case name == "":
		return invalid("agent name", name, "is empty")
	case len(name) > MaxAgentName:
		return invalid("agent name", strings.ToValidUTF8(name[:64], "?")+"...", "is longer than 512 bytes")
	case !utf8.ValidString(name):
		return invalid("agent name", name, "is not UTF-8")
	}
	for i, r := range name {
		if isJoiner(r) && joins(name[:i], name[i+utf8.RuneLen(r):]) {
			continue
		}
		if unicode.Is(unicode.Cc, r) || unicode.Is(unicode.Cf, r) || unicode.Is(unicode.Zl, r) || unicode.Is(unicode.Zp, r) {
			return invalid("agent name", name, "holds a control or formatting character")
		}
	}
	for segment := range strings.SplitSeq(name, "/") {
		switch segment {
		case "":
			return invalid("agent name", name, "has an empty segment (a slash at either end, or two together)")
		case ".", "..":
			return invalid("agent name", name, "has a segment \".\" or \"..\"")
		}
	}
	return nil
}

// isJoiner reports whether r is the zero-width non-joiner or joiner.
func isJoiner(r rune) bool { return r == '\u200c' || r == '\u200d' }

// joins reports whether a joiner between before and after has a visible effect. That requires a
// character on each side, at least one of them non-Latin. Anywhere else the joiner is invisible,
// and two different names would look the same.
func joins(before, after string) bool {
	const beyondLatin = 0x300
	left, _ := utf8.DecodeLastRuneInString(before)
	right, _ := utf8.DecodeRuneInString(after)
	character := func(r rune) bool {
		return r > unicode.MaxASCII && !isJoiner(r) || 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9'
	}
	return before != "" && after != "" && character(left) && character(right) && max(left, right) >= beyondLatin
}

func invalid(what, value, why string) error {
	return &Error{Code: CodeInvalid, Op: what, Key: value, Msg: why}
}
