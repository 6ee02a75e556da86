// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/increment"
	"github.com/hawserdb/hawser/internal/storage/encryption"
	"github.com/hawserdb/hawser/internal/thread"
	"github.com/hawserdb/hawser/internal/thread/layout"
	"github.com/hawserdb/hawser/snapshot"
)

// purgeSet selects the agents that a purge removes from backups: the named agents with their threads.
// Call inspect for the backups before the first call of isPurged.
type purgeSet struct {
	namespace string
	names     []string
	// types has the content types of the named agents, of their parents and of the agents below them.
	types map[string]string
	// crons maps each cron and its timer to the cron's tags.
	crons map[string][]string
	// purged and kept are the agents for which isPurged has returned true, and the other agents of their
	// threads. isFound is set for the names that have selected an agent.
	purged, kept, isFound map[string]bool
	// runSearches selects the agents of the named runs of the Workflow SDK, and isOfRun is set for those agents.
	runSearches []thread.RunSearch
	isOfRun     map[string]bool
	// sharedBy maps shared data to one of the names that may share it. keptShared has the prefixes of the
	// shared data that the backups keep.
	sharedBy   map[layout.Shared]string
	keptShared map[string]bool
	// hasIncrements is set if an agent of unknown type may have versions, because it was created and
	// deleted within one chain of increments.
	hasIncrements bool
}

func newPurgeSet(namespace string, names []string) *purgeSet {
	sharedBy := map[layout.Shared]string{}
	for _, name := range names {
		for _, shared := range layout.SharedBy(name) {
			sharedBy[shared] = name
		}
	}
	return &purgeSet{
		namespace: namespace, names: names, types: map[string]string{}, crons: map[string][]string{},
		purged: map[string]bool{}, kept: map[string]bool{}, isFound: map[string]bool{},
		runSearches: thread.RunSearches(names), isOfRun: map[string]bool{}, sharedBy: sharedBy, keptShared: map[string]bool{},
	}
}

// inspect reads the content types and tags by which agents belong to a thread. It skips damaged data,
// which the purge itself reports.
func (s *purgeSet) inspect(a *snapshot.Archive) {
	head := func(e snapshot.Entry) *snapshot.Version {
		if h, _ := a.History(e); h != nil && e.Live != 0 {
			v, _ := h.Version(0)
			return v
		}
		return nil
	}
	readType := func(e snapshot.Entry, err error) {
		if _, isKnown := s.types[e.ID.Name]; err != nil || isKnown {
			return
		}
		if v := head(e); v != nil {
			s.types[e.ID.Name] = v.ContentType
		}
	}
	for _, name := range s.names {
		readType(a.Agent(hawser.AgentID{Namespace: s.namespace, Name: name}))
		readType(a.Agent(hawser.AgentID{Namespace: s.namespace, Name: layout.Parent(name)}))
		if s.mayHaveType(name, layout.CheckpointType) || s.types[name] == layout.LinesType {
			for e, err := range a.Agents(s.namespace, strings.TrimSuffix(layout.SubgraphPrefix(name), "/")) {
				readType(e, err)
			}
		}
	}
	s.inspectRuns(a)
	if !slices.ContainsFunc(s.names, isOfServer) {
		return
	}
	for e, err := range a.Agents(s.namespace, layout.Crons) {
		if err != nil {
			return
		}
		if v := head(e); v != nil {
			s.crons[e.ID.Name], s.crons[layout.CronTimer(e.ID.Name)] = v.Tags, v.Tags
		}
	}
}

func isOfServer(name string) bool {
	t, ok := layout.Of(name)
	return ok && t.Kind == layout.Server
}

// inspectLocation calls inspect for each archive of a location, and for the end of each chain of increments
// if the archives do not suffice. It skips unreadable files, which the purge itself reports.
func (s *purgeSet) inspectLocation(ctx context.Context, store backupstore.Place, cluster string, secrets encryption.Secrets) error {
	l, err := backupstore.ListAll(ctx, store, cluster, time.Time{})
	if err != nil {
		return err
	}
	s.hasIncrements = len(l.Increments) > 0
	for _, f := range l.Archives {
		if a, closeFile, err := backupstore.Open(ctx, store, f.Name, secrets); err == nil {
			s.inspect(a)
			_ = closeFile() // the file was only read
		}
	}
	needsIncrements := func(name string) bool { _, isKnown := s.types[name]; return !isKnown || isOfServer(name) }
	if len(s.runSearches) == 0 && !slices.ContainsFunc(s.names, needsIncrements) {
		return ctx.Err()
	}
	for _, cluster := range l.Clusters() {
		files := l.Of(cluster).Complete()
		for i, f := range files {
			if isEnd := f.IsIncrement() && (i == 0 || !files[i-1].IsIncrement()); !isEnd {
				continue
			}
			if chain, err := backupstore.OpenChain(ctx, store, f, secrets, increment.Selection{Namespace: s.namespace}); err == nil {
				s.inspect(chain.Archive)
				_ = chain.Close() // the files were only read
			}
		}
	}
	return ctx.Err()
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
	if s.isOfRun[id.Name] || slices.ContainsFunc(s.names, func(name string) bool { return s.isPartOfThreadWith(name, id.Name) }) {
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
	isGraph := s.types[name] == layout.CheckpointType || slices.Contains(layout.RootsOf(other), name) && s.mayHaveType(name, layout.CheckpointType)
	return other == name || isGraph && layout.IsSubgraph(name, other) && s.mayHaveType(other, layout.CheckpointType)
}

// isPartOfThreadWith reports whether name is a part of the thread that another agent belongs to.
func (s *purgeSet) isPartOfThreadWith(name, other string) bool {
	if t, ok := layout.Of(name); ok && s.inThread(t, name) && s.inThread(t, other) {
		return true
	}
	root := layout.Parent(name)
	return s.types[name] == layout.CheckpointType && s.types[root] == layout.CheckpointType && s.includes(root, other) || s.mayBePartOf(name, other)
}

// mayBePartOf reports whether another agent may belong to an A2A task, or to a thread with a custom prefix. A purge does not
// remove such an agent, because the backups do not prove that name is a thread.
func (s *purgeSet) mayBePartOf(name, other string) bool {
	mayContain := func(contentType string) bool {
		_, isKnown := s.types[other]
		return s.mayHaveType(name, contentType) && s.mayHaveType(other, contentType) && (isKnown || s.hasIncrements)
	}
	if prefix, ok := layout.CompanionsOf(name); ok && thread.IsBelow(other, prefix) {
		return s.mayHaveType(name, layout.LinesType) || layout.IsA2ATask(name)
	}
	return layout.IsSubgraph(name, other) && mayContain(layout.CheckpointType) || thread.IsBelow(other, layout.SubagentsOf(name)) && mayContain(layout.LinesType)
}

func (s *purgeSet) inThread(t layout.Thread, name string) bool {
	switch {
	case t.Kind != layout.Server:
		return t.Contains(name) && s.mayHaveType(name, layout.LinesType)
	case thread.IsBelow(name, layout.Checkpoints):
		return t.Contains(name) && s.mayHaveType(name, layout.CheckpointType)
	}
	return t.Contains(name) || slices.Contains(s.crons[name], t.CronTag())
}

// mayHaveType reports whether an agent has a content type, or was deleted in all inspected backups.
func (s *purgeSet) mayHaveType(name, contentType string) bool {
	known, ok := s.types[name]
	return !ok || known == contentType
}

// missing returns a name that has selected no agent, or "".
func (s *purgeSet) missing() string {
	if i := slices.IndexFunc(s.names, func(name string) bool { return !s.isFound[name] }); i >= 0 {
		return s.names[i]
	}
	return ""
}

// withRest adds the remaining agents of the threads to the error for a name that no backup contains.
func (s *purgeSet) withRest(err error) error {
	if len(s.kept) == 0 || err == nil {
		return err
	}
	return cmdutil.WithHint(err, "these agents may belong to the same thread, and are not purged: %s", thread.List(slices.Sorted(maps.Keys(s.kept))))
}

// incomplete returns an error if the purge has removed only a part of a thread from a file or location.
func (s *purgeSet) incomplete(where string) error {
	if len(s.kept) == 0 {
		return nil
	}
	err := hawser.Errorf(hawser.CodeConflict, "purge", where, "the erasure is incomplete, because the thread also has the agents %s", thread.List(slices.Sorted(maps.Keys(s.kept))))
	return cmdutil.WithHint(err, "to purge a whole thread, specify its root or these agents as AGENT")
}
