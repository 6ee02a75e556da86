// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package archivethread

import (
	"context"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/app/thread"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/layout"
	"github.com/hawserdb/hawser/internal/storage/encryption"
	"github.com/hawserdb/hawser/snapshot"
)

// evidence collects from archives and increments the facts that link agents to some named conversations.
// It implements increment.Inspector.
type evidence struct {
	namespace string
	names     []string
	// searches selects the agents of the named runs of the Workflow SDK.
	searches []thread.RunSearch
	// isTaskID is set for the last segments of the names that may be tasks of A2A.
	isTaskID map[string]bool
	// agents has the facts about the selected agents that have a version in any backup.
	agents map[string]*facts
}

// facts describes the versions of one agent in all inspected backups.
type facts struct {
	types []string
	// tags has the tags of a cron, also under the name of its timer.
	tags []string
	// isRun and isTask are set for a run of the Workflow SDK and for a task of A2A.
	isRun, isTask bool
	// isOfRun is set for an agent of a named run, and isPushConfig for a list of push configurations.
	isOfRun, isPushConfig bool
	// isRead is set if one state has shown the agent's conversation, and isUnread if a needed state was unavailable.
	isRead, isUnread bool
}

func newEvidence(namespace string, names []string) *evidence {
	e := &evidence{namespace: namespace, names: names, searches: thread.RunSearches(names), isTaskID: map[string]bool{}, agents: map[string]*facts{}}
	for _, name := range names {
		if layout.MayHaveCustomLayout(name) {
			e.isTaskID[path.Base(name)] = true
		}
	}
	return e
}

// InspectLocation inspects every archive and increment of a location. It skips unreadable files, which the
// purge itself reports. It repeats the listing if another purge has renamed a file meanwhile.
func (e *evidence) InspectLocation(ctx context.Context, store backupstore.Place, cluster string, secrets encryption.Secrets) error {
	const maxListings = 6
	isInspected := map[string]bool{}
	for range maxListings {
		l, err := backupstore.ListAll(ctx, store, cluster, time.Time{})
		if err != nil {
			return err
		}
		isStale := false
		for _, f := range slices.Concat(l.Archives, l.Increments) {
			if !isInspected[f.Name] {
				isInspected[f.Name] = !backupstore.IsStale(e.inspectFile(ctx, store, f, secrets))
				isStale = isStale || !isInspected[f.Name]
			}
		}
		if !isStale || ctx.Err() != nil {
			return ctx.Err()
		}
	}
	return hawser.Errorf(hawser.CodeConflict, "purge", store.String(), "another process keeps renaming or removing the backups; repeat the command")
}

func (e *evidence) inspectFile(ctx context.Context, store backupstore.Place, f backupstore.File, secrets encryption.Secrets) error {
	if f.IsIncrement() {
		return backupstore.InspectIncrement(ctx, store, f, secrets, e)
	}
	a, closeFile, err := backupstore.Open(ctx, store, f.Name, secrets)
	if err != nil {
		return err
	}
	e.Inspect(a)
	return closeFile()
}

// Inspect visits the newest version of each selected agent in an archive. It skips damaged data, which the
// purge itself reports.
func (e *evidence) Inspect(a *snapshot.Archive) {
	for entry, err := range a.Agents(e.namespace, "") {
		if err != nil || entry.Live == 0 || !e.Selects(entry.ID) {
			continue
		}
		h, err := a.History(entry)
		if err != nil {
			continue
		}
		v, err := h.Version(0)
		if err != nil {
			continue
		}
		head := v.Version
		head.Agent = entry.ID
		var state []byte
		if e.NeedsState(head) {
			state, _ = h.Materialise(v) // Visit records a missing state
		}
		e.Visit(head, state)
	}
}

// Selects reports whether the facts about an agent can link it, or a named agent, to a conversation.
func (e *evidence) Selects(id hawser.AgentID) bool {
	if id.Namespace != e.namespace {
		return false
	}
	if _, isSearched := e.SearchOf(id.Name); isSearched || e.isTaskID[layout.TaskIDOf(id.Name)] {
		return true
	}
	return slices.ContainsFunc(e.names, func(name string) bool {
		root, isPart := layout.RootOfPart(name)
		isAbove := id.Name == layout.Parent(name) || isPart && id.Name == root
		return id.Name == name || isAbove || strings.HasPrefix(id.Name, layout.SubgraphPrefix(name)) || thread.IsBelow(id.Name, layout.Crons) && IsOfServer(name)
	})
}

// IsOfServer reports whether an agent belongs to a thread of the LangGraph server.
func IsOfServer(name string) bool {
	t, ok := layout.Of(name)
	return ok && t.Kind == layout.Server
}

// SearchOf returns the search whose prefix contains an agent.
func (e *evidence) SearchOf(name string) (thread.RunSearch, bool) {
	for _, search := range e.searches {
		if thread.IsBelow(name, search.Prefix()) {
			return search, true
		}
	}
	return thread.RunSearch{}, false
}

// NeedsState reports whether only the state of a version shows its conversation.
func (e *evidence) NeedsState(v hawser.Version) bool {
	search, isSearched := e.SearchOf(v.Agent.Name)
	return isSearched && search.NeedsState(v) || e.mayBePushConfig(v)
}

func (e *evidence) mayBePushConfig(v hawser.Version) bool {
	return v.ContentType == layout.LinesType && e.isTaskID[layout.TaskIDOf(v.Agent.Name)]
}

// Visit records the facts about one version.
func (e *evidence) Visit(v hawser.Version, state []byte) {
	f := e.record(v.Agent.Name)
	if !slices.Contains(f.types, v.ContentType) {
		f.types = append(f.types, v.ContentType)
	}
	f.isRun = f.isRun || thread.IsRunVersion(v)
	f.isTask = f.isTask || v.Labels[layout.A2ATaskLabel] != ""
	if thread.IsBelow(v.Agent.Name, layout.Crons) {
		f.tags = slices.Compact(slices.Sorted(slices.Values(append(f.tags, v.Tags...))))
		e.record(layout.CronTimer(v.Agent.Name)).tags = f.tags
	}
	if e.NeedsState(v) && state == nil && v.Size > 0 {
		f.isUnread = true
		return
	}
	search, isSearched := e.SearchOf(v.Agent.Name)
	f.isRead = !isSearched || search.HasOneRun()
	f.isOfRun = f.isOfRun || isSearched && search.Matches(v, state)
	f.isPushConfig = f.isPushConfig || e.mayBePushConfig(v) && layout.IsPushConfig(state)
}

func (e *evidence) record(name string) *facts {
	if e.agents[name] == nil {
		e.agents[name] = &facts{}
	}
	return e.agents[name]
}

// of returns the facts about an agent. They are zero if the agent is not selected, or has no version in any backup.
func (e *evidence) of(name string) facts {
	if f := e.agents[name]; f != nil {
		return *f
	}
	return facts{}
}

// hasType reports whether a backup has a version of an agent with a content type.
func (e *evidence) hasType(name, contentType string) bool {
	return slices.Contains(e.of(name).types, contentType)
}

// mayHaveType is like hasType, but is also true if the agent's type is unknown.
func (e *evidence) mayHaveType(name, contentType string) bool {
	return len(e.of(name).types) == 0 || e.hasType(name, contentType)
}

// unread returns the sorted names of the agents whose conversation the backups have not shown.
func (e *evidence) unread() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(e.agents)), func(name string) bool {
		f := e.of(name)
		return !f.isUnread || f.isRead || f.isOfRun
	})
}
