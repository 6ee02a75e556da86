// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package watch

import (
	"slices"
	"strings"

	"github.com/hawserdb/hawser"
)

// Filter selects the events of a subscription. An event must match all fields.
type Filter struct {
	Namespace string
	// Name selects one agent or lock. If it is empty, Prefix selects the names that start with it
	// at a segment boundary, as in [hawser.NewPrefix]. An empty Prefix selects the whole namespace.
	Name, Prefix string
	// Kinds selects event kinds. If it is empty, all kinds match. The slice is not retained.
	Kinds []hawser.EventKind
	// Lease selects the grant and end events of one holder's lease. Zero matches all events.
	Lease hawser.LeaseID
	// SkipClaimedSaves omits the events of versions that were saved under a claim.
	SkipClaimedSaves bool
}

// matcher is a compiled Filter. The names that it selects determine the list in which the hub keeps
// the subscription while it waits for events.
type matcher struct {
	scope scope
	kinds uint64 // one bit for each event kind
	lease hawser.LeaseID

	skipClaimedSaves bool
}

// scope is the set of agent or lock names that a subscription's filter selects.
type scope struct {
	breadth   breadth
	namespace string
	// name is an agent's name or a name prefix.
	name string
}

type breadth uint8

const (
	wholeNamespace breadth = iota
	oneName
	onePrefix
)

func newMatcher(f Filter) matcher {
	m := matcher{scope: scope{namespace: f.Namespace}, lease: f.Lease, skipClaimedSaves: f.SkipClaimedSaves}
	switch {
	case f.Name != "":
		m.scope.breadth, m.scope.name = oneName, f.Name
	case f.Prefix != "":
		m.scope.breadth, m.scope.name = onePrefix, f.Prefix
	}
	for _, k := range f.Kinds {
		m.kinds |= bit(k)
	}
	if len(f.Kinds) == 0 {
		m.kinds = ^uint64(0)
	}
	return m
}

func bit(k hawser.EventKind) uint64 { return 1 << (k & 63) }

// matches reports whether the filter selects e.
func (m *matcher) matches(e *hawser.Event) bool {
	return m.scope.holds(e.Name) && m.wants(e)
}

// wants reports whether the filter selects e. Unlike matches, it assumes that the filter selects
// e's namespace and name.
func (m *matcher) wants(e *hawser.Event) bool {
	if m.skipClaimedSaves && e.Kind == hawser.EventVersionSaved && e.Token != 0 {
		return false
	}
	return m.kinds&bit(e.Kind) != 0 && (m.lease.IsZero() || m.lease == e.Lease)
}

func (s *scope) holds(id hawser.AgentID) bool {
	if id.Namespace != s.namespace {
		return false
	}
	switch s.breadth {
	case oneName:
		return id.Name == s.name
	case onePrefix:
		rest, ok := strings.CutPrefix(id.Name, s.name)
		return ok && (rest == "" || rest[0] == '/' || strings.HasSuffix(s.name, "/"))
	case wholeNamespace:
	}
	return true
}

// scopes calls f with each set of names that a filter can select and that contains the agent: the
// agent's name, its namespace and, if prefixes is set, each prefix of its name. The prefixes are
// optional because every segment of the name adds more of them.
func scopes(id hawser.AgentID, prefixes bool, f func(scope)) {
	f(scope{oneName, id.Namespace, id.Name})
	f(scope{wholeNamespace, id.Namespace, ""})
	if !prefixes {
		return
	}
	for i := range len(id.Name) {
		if id.Name[i] == '/' {
			f(scope{onePrefix, id.Namespace, id.Name[:i]})
			f(scope{onePrefix, id.Namespace, id.Name[:i+1]})
		}
	}
	f(scope{onePrefix, id.Namespace, id.Name})
}

// filter removes the events that m does not match from list, in place, and returns the result.
func (m *matcher) filter(list []hawser.Event) []hawser.Event {
	return slices.DeleteFunc(list, func(e hawser.Event) bool { return !m.matches(&e) })
}
