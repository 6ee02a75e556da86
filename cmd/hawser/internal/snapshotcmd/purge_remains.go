// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"maps"
	"slices"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/thread"
	"github.com/hawserdb/hawser/internal/thread/layout"
	"github.com/hawserdb/hawser/snapshot"
)

// inspectRuns records the agents that belong to the named runs of the Workflow SDK. It skips damaged data,
// which the purge itself reports.
func (s *purgeSet) inspectRuns(a *snapshot.Archive) {
	for _, search := range s.runSearches {
		for e, err := range a.Agents(s.namespace, search.Prefix()) {
			if err != nil || e.Live == 0 || s.isOfRun[e.ID.Name] {
				continue
			}
			h, err := a.History(e)
			if err != nil {
				continue
			}
			v, err := h.Version(0)
			if err != nil {
				continue
			}
			var state []byte
			if search.NeedsState(v.Version) {
				state, _ = h.Materialise(v) // a damaged state names no run
			}
			if search.Matches(v.Version, state) {
				s.isOfRun[e.ID.Name] = true
			}
		}
	}
}

// recordShared records whether an agent that the purge keeps stores data that a named conversation shares.
func (s *purgeSet) recordShared(other string) {
	for shared, name := range s.sharedBy {
		if shared.Contains(other) && s.mayHaveType(name, layout.LinesType) {
			s.keptShared[shared.Name] = true
		}
	}
}

// warnAboutRemains prints the warnings about data that the purge cannot attribute to the named agents. It
// returns the prefixes of the shared data.
func (s *purgeSet) warnAboutRemains(env *cmdutil.Env) (sharedPrefixes []string) {
	sharedPrefixes = slices.Sorted(maps.Keys(s.keptShared))
	if len(sharedPrefixes) > 0 {
		cmdutil.Notef(env.Stderr, "hawser: "+thread.SharedWarning+"\n", cmdutil.Escape(thread.List(sharedPrefixes)))
	}
	if s.hasIncrements && len(s.runSearches) > 0 {
		cmdutil.Notef(env.Stderr, "hawser: if an agent is a run of the Workflow SDK, the increments may also contain its delivered messages "+
			"and released hooks, which this command does not find; they stay until those backups expire\n")
	}
	return sharedPrefixes
}
