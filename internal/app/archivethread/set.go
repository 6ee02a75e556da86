// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package archivethread

import (
	"maps"
	"path"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/app/thread"
	"github.com/hawserdb/hawser/internal/layout"
)

// Set selects the agents that a purge removes from backups: the named agents with their threads.
// Inspect the backups before the first call of IsPurged.
type Set struct {
	*evidence
	// purged and kept are the agents for which IsPurged has returned true, and the other agents of their
	// threads. isFound is set for the names that have selected an agent.
	purged, kept, isFound map[string]bool
	// below has the remaining agents below the names.
	below map[string]bool
	// sharedBy maps shared data to the names that may share it. keptShared has the prefixes of the
	// shared data that the backups keep.
	sharedBy   map[layout.Shared][]string
	keptShared map[string]bool
}

// NewSet returns the set of the named agents.
func NewSet(namespace string, names []string) *Set {
	sharedBy := map[layout.Shared][]string{}
	for _, name := range names {
		for _, shared := range layout.SharedBy(name) {
			sharedBy[shared] = append(sharedBy[shared], name)
		}
	}
	return &Set{
		evidence: newEvidence(namespace, names), purged: map[string]bool{}, kept: map[string]bool{}, isFound: map[string]bool{},
		below: map[string]bool{}, sharedBy: sharedBy, keptShared: map[string]bool{},
	}
}

// IsPurged reports whether the purge removes an agent, and records the result.
func (s *Set) IsPurged(id hawser.AgentID) bool {
	if id.Namespace != s.namespace {
		return false
	}
	for _, name := range s.names {
		if s.includes(name, id.Name) {
			s.purged[id.Name], s.isFound[name] = true, true
		}
	}
	if s.purged[id.Name] {
		return true
	}
	if s.of(id.Name).isOfRun || slices.ContainsFunc(s.names, func(name string) bool { return s.isPartOfThreadWith(name, id.Name) }) {
		s.kept[id.Name] = true
	} else if len(s.of(id.Name).types) > 0 && slices.ContainsFunc(s.names, func(name string) bool { return thread.IsBelow(id.Name, name) }) {
		s.below[id.Name] = true
	}
	s.recordShared(id.Name)
	return false
}

// includes reports whether the purge of a name includes another agent.
func (s *Set) includes(name, other string) bool {
	if t, ok := layout.Of(name); ok && t.IsNamedBy(name) {
		return other == name || s.inThread(t, name) && s.inThread(t, other)
	}
	isGraph := s.hasType(name, layout.CheckpointType) || slices.Contains(layout.RootsOf(other), name) && s.mayHaveType(name, layout.CheckpointType)
	return other == name || isGraph && layout.IsSubgraph(name, other) && s.mayHaveType(other, layout.CheckpointType)
}

// isPartOfThreadWith reports whether name is a part of the thread that another agent belongs to.
func (s *Set) isPartOfThreadWith(name, other string) bool {
	if t, ok := layout.Of(name); ok && s.inThread(t, name) && s.inThread(t, other) {
		return true
	}
	root := layout.Parent(name)
	isSubgraph := s.mayHaveType(name, layout.CheckpointType) && s.hasType(root, layout.CheckpointType)
	return isSubgraph && s.includes(root, other) || s.mayBePartOf(name, other)
}

// mayBePartOf reports whether another agent may belong to an A2A task, a durable run, or a thread with a custom prefix. A
// purge does not remove such an agent, because the backups do not prove that both are one conversation.
func (s *Set) mayBePartOf(name, other string) bool {
	areBoth := func(contentType string) bool {
		return s.mayHaveType(name, contentType) && s.hasType(other, contentType)
	}
	if s.of(other).isRun && layout.MayDescendFrom(other, name) {
		return true
	}
	if prefix, ok := layout.CompanionsOf(name); ok && thread.IsBelow(other, prefix) {
		return s.mayHaveType(name, layout.LinesType) || layout.IsA2ATask(name)
	}
	if root, ok := layout.RootOfPart(name); ok && other == root {
		return areBoth(layout.LinesType)
	}
	if s.of(other).isPushConfig && layout.TaskIDOf(other) == path.Base(name) {
		return s.of(name).isTask || len(s.of(name).types) == 0
	}
	return layout.IsSubgraph(name, other) && areBoth(layout.CheckpointType) || thread.IsBelow(other, layout.SubagentsOf(name)) && areBoth(layout.LinesType)
}

func (s *Set) inThread(t layout.Thread, name string) bool {
	switch {
	case t.Kind != layout.Server:
		return t.Contains(name) && s.mayHaveType(name, layout.LinesType)
	case thread.IsBelow(name, layout.Checkpoints):
		return t.Contains(name) && s.mayHaveType(name, layout.CheckpointType)
	}
	return t.Contains(name) || slices.Contains(s.of(name).tags, t.Tag())
}

// Missing returns a name that has selected no agent, or "".
func (s *Set) Missing() string {
	if i := slices.IndexFunc(s.names, func(name string) bool { return !s.isFound[name] }); i >= 0 {
		return s.names[i]
	}
	return ""
}

// recordShared records whether an agent that the purge keeps stores data that a named conversation shares.
func (s *Set) recordShared(other string) {
	mayShare := func(name string) bool { return s.mayHaveType(name, layout.LinesType) }
	for shared, names := range s.sharedBy {
		if shared.Contains(other) && (shared.IsPrefix || s.hasType(other, layout.JSONType)) && slices.ContainsFunc(names, mayShare) {
			s.keptShared[shared.String()] = true
		}
	}
}

// Remains returns what the purge has left.
func (s *Set) Remains() thread.Remains {
	r := thread.Remains{SharedPrefixes: slices.Sorted(maps.Keys(s.keptShared)), Below: slices.Sorted(maps.Keys(s.below))}
	for _, name := range slices.Sorted(maps.Keys(s.kept)) {
		if s.of(name).isOfRun {
			r.RestOfRuns = append(r.RestOfRuns, name)
		} else {
			r.RestOfThreads = append(r.RestOfThreads, name)
		}
	}
	if slices.ContainsFunc(s.names, func(name string) bool { return s.of(name).isRun }) {
		r.Unchecked = append(r.Unchecked, thread.UncheckedOldRuns)
	}
	if unread := slices.DeleteFunc(s.unread(), func(name string) bool { return s.purged[name] || s.kept[name] }); len(unread) > 0 {
		r.Unchecked = append(r.Unchecked, "these agents may belong to the conversation, but were not checked, because only a restore can rebuild their states: "+
			thread.List(unread)+`; read them with "hawser snapshot extract"`)
	}
	return r
}

// Namespace returns the namespace of the named agents.
func (s *Set) Namespace() string { return s.namespace }

// Purged returns the number of agents for which IsPurged has returned true.
func (s *Set) Purged() int { return len(s.purged) }

// Kept returns the sorted names of the other agents of their threads.
func (s *Set) Kept() []string { return slices.Sorted(maps.Keys(s.kept)) }

// IsOfRun reports whether an agent belongs to a named run of the Workflow SDK.
func (s *Set) IsOfRun(name string) bool { return s.of(name).isOfRun }

// IsTask reports whether a named agent is a task of A2A.
func (s *Set) IsTask(name string) bool { return s.of(name).isTask }

// IsOfThread reports whether a purge would remove or name an agent.
func (s *Set) IsOfThread(id hawser.AgentID) bool { return s.IsPurged(id) || s.kept[id.Name] }
