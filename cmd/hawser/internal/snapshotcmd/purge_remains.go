// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"maps"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/thread"
	"github.com/hawserdb/hawser/internal/layout"
)

// recordShared records whether an agent that the purge keeps stores data that a named conversation shares.
func (s *purgeSet) recordShared(other string) {
	mayShare := func(name string) bool { return s.mayHaveType(name, layout.LinesType) }
	for shared, names := range s.sharedBy {
		if shared.Contains(other) && (shared.IsPrefix || s.hasType(other, layout.JSONType)) && slices.ContainsFunc(names, mayShare) {
			s.keptShared[shared.String()] = true
		}
	}
}

// remains returns what the purge has left.
func (s *purgeSet) remains() thread.Remains {
	r := thread.Remains{SharedPrefixes: slices.Sorted(maps.Keys(s.keptShared))}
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

// warnAboutRemains prints the warnings about data that the purge cannot attribute to the named agents.
func (s *purgeSet) warnAboutRemains(env *cmdutil.Env) {
	r := s.remains()
	if len(r.SharedPrefixes) > 0 {
		cmdutil.Notef(env.Stderr, "hawser: "+thread.SharedWarning+"\n", cmdutil.Escape(thread.List(r.SharedPrefixes)))
	}
	for _, sentence := range r.Unchecked {
		cmdutil.Notef(env.Stderr, "hawser: %s\n", cmdutil.Escape(sentence))
	}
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
