// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"errors"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/thread"
	"github.com/hawserdb/hawser/internal/layout"
	"github.com/hawserdb/hawser/internal/versiontime"
	"github.com/hawserdb/hawser/snapshot"
)

// partSelector selects the agents that a restore adds to the named agent and its subgraphs. It skips a part
// that cannot be restored, with a warning, so that the part does not prevent the restore of the named agent.
type partSelector struct {
	env     *cmdutil.Env
	c       *cli.Context
	archive *snapshot.Archive
	conn    *client.Client
	at      time.Time
}

// withPartsOfThread returns the agents to restore. The root is last, so that the thread's program does not find an
// incomplete thread.
func (s partSelector) withPartsOfThread(named snapshot.Entry, parts []snapshot.Entry) ([]snapshot.Entry, error) {
	var graphs, others []snapshot.Entry
	roots, areGraphsWhole := []snapshot.Entry{named}, true
	for _, e := range slices.Backward(parts) { // subgraphs precede their thread
		isGraph := isOfServer(e.ID.Name) && thread.IsBelow(e.ID.Name, layout.Checkpoints)
		if isGraph && layout.IsSubgraph(named.ID.Name, e.ID.Name) {
			graphs = append(graphs, e)
			continue
		}
		isWanted, err := s.wantsPartOfThread(e)
		switch {
		case s.skips(err):
			areGraphsWhole = areGraphsWhole && !isGraph
		case err != nil:
			return nil, err
		case !isWanted:
		case isGraph:
			graphs = append(graphs, e)
		case layout.Parent(e.ID.Name) == layout.Threads:
			roots = append(roots, e)
		default:
			others = append(others, e)
		}
	}
	if !areGraphsWhole { // checkpoints and their subgraphs must have the same time
		graphs = nil
	}
	return slices.Concat(others, graphs, roots), nil
}

func (s partSelector) wantsPartOfThread(e snapshot.Entry) (bool, error) {
	to, err := findTarget(s.c, s.conn, e.ID)
	if err != nil || to.head != 0 && isKeptIfLive(e.ID.Name) {
		return false, err
	}
	v, _, err := s.versionOf(e)
	if v == nil {
		return false, err
	}
	return true, s.checkSave(to, v)
}

// withPartsOfRun returns a run of the Workflow SDK with its parts, and with those of its restored child runs. The
// messages are last, because a server delivers them at once.
func (s partSelector) withPartsOfRun(run snapshot.Entry, parts []snapshot.Entry) ([]snapshot.Entry, error) {
	if _, _, err := rebuild(s.c.Context, s.env, s.archive, run, versionSelector{at: s.at}); err != nil {
		return nil, err
	}
	var messages []snapshot.Entry
	entries, isAdded := []snapshot.Entry{run}, map[hawser.AgentID]bool{run.ID: true}
	for runs := []string{run.ID.Name}; len(runs) > 0; {
		found := newEvidence(run.ID.Namespace, runs)
		runs = nil
		for _, e := range parts {
			search, _ := found.searchOf(e.ID.Name)
			switch isWanted, err := s.wantsPartOfRun(e, search); {
			case s.skips(err):
			case err != nil:
				return nil, err
			case !isWanted || isAdded[e.ID]:
			case search.FindsMessages():
				messages = append(messages, e)
			default:
				entries, isAdded[e.ID] = append(entries, e), true
				if search.FindsRuns() {
					runs = append(runs, e.ID.Name)
				}
			}
		}
		var err error
		if parts, err = archivedPartsOfRuns(s.archive, run.ID.Namespace, runs); err != nil {
			return nil, err
		}
	}
	return append(entries, messages...), nil
}

// archivedPartsOfRuns returns the child runs, hooks, messages and streams of the named runs. It ignores other names.
func archivedPartsOfRuns(a *snapshot.Archive, namespace string, names []string) (parts []snapshot.Entry, _ error) {
	found := newEvidence(namespace, names)
	if len(found.searches) == 0 {
		return nil, nil
	}
	found.inspect(a)
	for e, err := range a.Agents(namespace, "") {
		if err != nil {
			return nil, err
		}
		if found.of(e.ID.Name).isOfRun {
			parts = append(parts, e)
		}
	}
	return parts, nil
}

// wantsPartOfRun omits an agent that has another state in the cluster, because another run may use it.
func (s partSelector) wantsPartOfRun(e snapshot.Entry, search thread.RunSearch) (bool, error) {
	v, state, err := s.versionOf(e)
	if v == nil || !search.Matches(v.Version, state) {
		return false, err
	}
	to, err := findTarget(s.c, s.conn, e.ID)
	if err != nil || to.head != 0 && !to.has(v) {
		return false, err
	}
	return true, s.checkSave(to, v)
}

// versionOf returns the version of a part to restore, or nil if the part did not exist yet.
func (s partSelector) versionOf(e snapshot.Entry) (*snapshot.Version, []byte, error) {
	v, state, err := rebuild(s.c.Context, s.env, s.archive, e, versionSelector{at: s.at})
	switch {
	case errors.Is(err, versiontime.ErrTooEarly):
		return nil, nil, nil
	case err != nil:
		return nil, nil, err
	}
	return v, state, nil
}

// checkSave predicts whether an owner or the caller's role would prevent the restore of v.
func (s partSelector) checkSave(to target, v *snapshot.Version) error {
	if to.has(v) {
		return nil
	}
	if err := checkOwner(s.c, s.conn, to); err != nil {
		return err
	}
	return checkPermissions(s.c, s.conn, []target{to})
}

// skips reports whether err concerns only one part, and then prints it as a warning.
func (s partSelector) skips(err error) bool {
	causes := []error{hawser.ErrVersionGone, hawser.ErrNotFound, hawser.ErrFenced, hawser.ErrPermissionDenied}
	isSkipped := slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(err, cause) })
	if isSkipped {
		cmdutil.Notef(s.env.Stderr, "hawser: warning: skipped a part of the conversation: %s\n", cmdutil.Escape(err.Error()))
	}
	return isSkipped
}
