// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package thread

import (
	"bytes"
	"context"
	"encoding/json"
	"maps"
	"net/url"
	"path"
	"slices"
	"sync"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
)

// The labels of the Workflow SDK's agents.
const (
	// runLabel names the run of a stream, or the parent of a run that has ended.
	runLabel = "hawser.parent"
	// workflowLabel marks a run.
	workflowLabel = "workflow"
	finishedLabel = "hawser.finished"
)

// runPart is a kind of agent that the Workflow SDK stores for a run. Its value is the segment after the
// World's prefix.
type runPart string

const (
	childRuns   runPart = "runs"
	hookTokens  runPart = "hooks"
	queuedJobs  runPart = "queue"
	streamPages runPart = "chunks"
	streamLists runPart = "streams"
)

// IsWorkflowRun reports whether a live or deleted agent is a run of the Workflow SDK.
func IsWorkflowRun(ctx context.Context, c *client.Client, name string) (bool, error) {
	if _, ok := worldOf(name); !ok {
		return false, nil
	}
	info, err := show(ctx, c.Agent(name))
	if err != nil || info.Version != nil {
		return err == nil && info.Version.Labels[workflowLabel] != "", err
	}
	deleted, err := c.Agent(name).RestoreDeleted(ctx)
	if isHidden(err) {
		return false, nil
	}
	return deleted.Version.Labels[workflowLabel] != "", err
}

// RestOfRuns returns the live and deleted agents with the child runs, hooks, queued messages and streams
// of the Workflow SDK's runs. It also finds the agents of a run that was purged, and it ignores the names
// of other agents. These agents are no [Members], because several runs can use one stream or hook token.
func RestOfRuns(ctx context.Context, c *client.Client, names []string) (rest []string, _ error) {
	for _, search := range RunSearches(names) {
		found, err := search.find(ctx, c)
		if err != nil {
			return nil, err
		}
		rest = append(rest, found...)
	}
	return rest, nil
}

// RunSearches returns the searches for the agents of the named runs. It ignores the names of other agents.
func RunSearches(names []string) (searches []RunSearch) {
	ids := map[string]map[string]bool{} // by the World's prefix
	for _, name := range names {
		if prefix, ok := worldOf(name); ok {
			if ids[prefix] == nil {
				ids[prefix] = map[string]bool{}
			}
			ids[prefix][idOfRun(name)] = true
		}
	}
	for _, prefix := range slices.Sorted(maps.Keys(ids)) {
		for _, part := range []runPart{childRuns, hookTokens, queuedJobs, streamPages, streamLists} {
			searches = append(searches, RunSearch{world: prefix, part: part, ids: ids[prefix]})
		}
	}
	return searches
}

// worldOf returns the prefix of the World in which name would be a run.
func worldOf(name string) (prefix string, ok bool) {
	runs := path.Dir(name)
	return path.Dir(runs), path.Base(runs) == string(childRuns) && runs != string(childRuns)
}

// idOfRun returns the id of the run with an agent's name.
func idOfRun(name string) string {
	id, err := url.PathUnescape(path.Base(name))
	if err != nil { // the segment is the hash of a long id
		return path.Base(name)
	}
	return id
}

// RunSearch selects the agents of one kind that belong to some runs of one World.
type RunSearch struct {
	world string
	part  runPart
	ids   map[string]bool
}

// Prefix returns the prefix of the agents to search.
func (s RunSearch) Prefix() string { return s.world + "/" + string(s.part) }

// find returns the sorted names of the selected agents.
func (s RunSearch) find(ctx context.Context, c *client.Client) (names []string, _ error) {
	candidates, err := s.list(ctx, c)
	if err != nil {
		return nil, err
	}
	var mu sync.Mutex // guards names
	err = each(ctx, candidates, func(ctx context.Context, m Member) error {
		versions := []Member{{Name: m.Name, Live: m.Live}, {Name: m.Name, Deleted: m.Deleted}}
		for _, version := range slices.DeleteFunc(versions, func(m Member) bool { return m.Live == nil && m.Deleted == nil }) {
			isMatch, err := s.check(ctx, c, version)
			if err != nil {
				return err
			}
			if isMatch {
				mu.Lock()
				names = append(names, m.Name)
				mu.Unlock()
			}
		}
		return nil
	})
	slices.Sort(names)
	return slices.Compact(names), err
}

// list returns the agents of one kind that may belong to the runs. It finds messages by their tag, because
// the trash contains every delivered message. Release 0.4.0 wrote no tags, so list adds the live messages without tags.
func (s RunSearch) list(ctx context.Context, c *client.Client) ([]Member, error) {
	prefix := s.Prefix()
	if s.part != queuedJobs {
		return listServer(ctx, c, prefix, withTrash)
	}
	jobs, err := listServer(ctx, c, prefix, onlyLive)
	if err != nil {
		return nil, err
	}
	jobs = slices.DeleteFunc(jobs, func(m Member) bool { return len(m.Live.Version.Tags) > 0 })
	var mu sync.Mutex // guards jobs
	err = each(ctx, slices.Collect(maps.Keys(s.ids)), func(ctx context.Context, id string) error {
		tagged, err := listBelow(ctx, c, prefix, withTrash, client.HasTags("run="+id))
		if isHidden(err) || hawser.ReasonOf(err) == hawser.ReasonFeatureLevel { // the id does not fit into a tag, or no agent has tags
			return nil
		}
		mu.Lock()
		defer mu.Unlock()
		jobs = append(jobs, tagged...)
		return err
	})
	return jobs, err
}

// check reports whether the live or else the deleted agent of m belongs to one of the runs.
func (s RunSearch) check(ctx context.Context, c *client.Client, m Member) (bool, error) {
	var record client.Checkpoint
	if m.Live != nil {
		record.Version = *m.Live.Version
	}
	if m.Live == nil || s.NeedsState(record.Version) {
		var err error
		if record, err = readRecord(ctx, c, m); isHidden(err) {
			return false, nil
		} else if err != nil {
			return false, err
		}
	}
	return s.Matches(record.Version, record.State), nil
}

// Matches reports whether a version of an agent below the prefix belongs to one of the runs. state may be
// nil unless [RunSearch.NeedsState] is true.
func (s RunSearch) Matches(v hawser.Version, state []byte) bool {
	switch prefix, isRun := worldOf(v.Labels[runLabel]); {
	case s.part == childRuns && v.Labels[workflowLabel] == "":
		return false
	case isRun && prefix == s.world:
		return s.ids[idOfRun(v.Labels[runLabel])]
	}
	return s.ids[s.part.runIn(state)]
}

// NeedsState reports whether only the state of a version can name its run.
func (s RunSearch) NeedsState(v hawser.Version) bool {
	isUnfinishedRun := s.part == childRuns && v.Labels[workflowLabel] != "" && v.Labels[finishedLabel] == ""
	return isUnfinishedRun || s.part == hookTokens || s.part == queuedJobs
}

// runIn returns the id of the run that the first line of a state names, or "".
func (p runPart) runIn(state []byte) string {
	var row struct {
		RunID, HookID string
		Payload       struct{ Message struct{ RunID string } }
		EventData     struct{ Attributes map[string]any }
	}
	line, _, _ := bytes.Cut(state, []byte("\n"))
	_ = json.Unmarshal(line, &row) // the state of another program names no run
	switch {
	case p == childRuns:
		parent, _ := row.EventData.Attributes["$parentRunId"].(string)
		return parent
	case p == hookTokens && row.HookID != "":
		return row.RunID
	case p == queuedJobs:
		return row.Payload.Message.RunID
	}
	return ""
}
