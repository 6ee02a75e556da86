// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"path"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/app/thread"
	"github.com/hawserdb/hawser/internal/layout"
)

// purgeSet selects the agents that a purge removes from backups: the named agents with their threads.
// Inspect the backups before the first call of isPurged.
type purgeSet struct {
	*evidence
	// purged and kept are the agents for which isPurged has returned true, and the other agents of their
	// threads. isFound is set for the names that have selected an agent.
	purged, kept, isFound map[string]bool
	// sharedBy maps shared data to the names that may share it. keptShared has the prefixes of the
	// shared data that the backups keep.
	sharedBy   map[layout.Shared][]string
	keptShared map[string]bool
}

func newPurgeSet(namespace string, names []string) *purgeSet {
	sharedBy := map[layout.Shared][]string{}
	for _, name := range names {
		for _, shared := range layout.SharedBy(name) {
			sharedBy[shared] = append(sharedBy[shared], name)
		}
	}
	return &purgeSet{
		evidence: newEvidence(namespace, names), purged: map[string]bool{}, kept: map[string]bool{}, isFound: map[string]bool{},
		sharedBy: sharedBy, keptShared: map[string]bool{},
	}
}

// isPurged reports whether the purge removes an agent, and records the result.
func (s *purgeSet) isPurged(id hawser.AgentID) bool {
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
	}
	s.recordShared(id.Name)
	return false
}

// includes reports whether the purge of a name includes another agent.
func (s *purgeSet) includes(name, other string) bool {
	if t, ok := layout.Of(name); ok && t.IsNamedBy(name) {
		return other == name || s.inThread(t, name) && s.inThread(t, other)
	}
	isGraph := s.hasType(name, layout.CheckpointType) || slices.Contains(layout.RootsOf(other), name) && s.mayHaveType(name, layout.CheckpointType)
	return other == name || isGraph && layout.IsSubgraph(name, other) && s.mayHaveType(other, layout.CheckpointType)
}

// isPartOfThreadWith reports whether name is a part of the thread that another agent belongs to.
func (s *purgeSet) isPartOfThreadWith(name, other string) bool {
	if t, ok := layout.Of(name); ok && s.inThread(t, name) && s.inThread(t, other) {
		return true
	}
	root := layout.Parent(name)
	isSubgraph := s.mayHaveType(name, layout.CheckpointType) && s.hasType(root, layout.CheckpointType)
	return isSubgraph && s.includes(root, other) || s.mayBePartOf(name, other)
}

// mayBePartOf reports whether another agent may belong to an A2A task, or to a thread with a custom prefix. A purge does not
// remove such an agent, because the backups do not prove that both are one conversation.
func (s *purgeSet) mayBePartOf(name, other string) bool {
	areBoth := func(contentType string) bool {
		return s.mayHaveType(name, contentType) && s.hasType(other, contentType)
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

func (s *purgeSet) inThread(t layout.Thread, name string) bool {
	switch {
	case t.Kind != layout.Server:
		return t.Contains(name) && s.mayHaveType(name, layout.LinesType)
	case thread.IsBelow(name, layout.Checkpoints):
		return t.Contains(name) && s.mayHaveType(name, layout.CheckpointType)
	}
	return t.Contains(name) || slices.Contains(s.of(name).tags, t.Tag())
}

// missing returns a name that has selected no agent, or "".
func (s *purgeSet) missing() string {
	if i := slices.IndexFunc(s.names, func(name string) bool { return !s.isFound[name] }); i >= 0 {
		return s.names[i]
	}
	return ""
}
