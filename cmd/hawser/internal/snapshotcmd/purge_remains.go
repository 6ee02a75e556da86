// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/archivethread"
	"github.com/hawserdb/hawser/internal/app/thread"
)

// warnAboutRemains prints the warnings about data that the purge cannot attribute to the named agents.
func warnAboutRemains(s *archivethread.Set, env *cmdutil.Env) {
	r := s.Remains()
	if len(r.SharedPrefixes) > 0 {
		cmdutil.Notef(env.Stderr, "hawser: "+thread.SharedWarning+"\n", cmdutil.Escape(thread.List(r.SharedPrefixes)))
	}
	if len(r.Below) > 0 {
		cmdutil.Notef(env.Stderr, "hawser: "+thread.BelowWarning+"\n", cmdutil.Escape(thread.List(r.Below)))
	}
	for _, sentence := range r.Unchecked {
		cmdutil.Notef(env.Stderr, "hawser: %s\n", cmdutil.Escape(sentence))
	}
}

// withRest adds the remaining agents of the threads to the error for a name that no backup contains.
func withRest(s *archivethread.Set, err error) error {
	if len(s.Kept()) == 0 || err == nil {
		return err
	}
	return cmdutil.WithHint(err, "these agents may belong to the same thread, and are not purged: %s", thread.List(s.Kept()))
}

// incompletePurge returns an error if the purge has removed only a part of a thread from a file or location.
func incompletePurge(s *archivethread.Set, where string) error {
	if len(s.Kept()) == 0 {
		return nil
	}
	err := hawser.Errorf(hawser.CodeConflict, "purge", where, "the erasure is incomplete, because the thread also has the agents %s", thread.List(s.Kept()))
	return cmdutil.WithHint(err, "to purge a whole thread, specify its root or these agents as AGENT")
}
