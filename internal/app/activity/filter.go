// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package activity

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net/url"
	"path"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
)

// mayMatch reports whether an entry matches, or may match once [Reader.matches] has checked its item.
func (q Query) mayMatch(e entry) bool {
	mayHaveCrashed := q.Status == Crashed && e.kind == LangGraph && e.status == Running
	lacksTag := e.kind == Server && e.status == ""
	hasStatus := q.Status == "" || q.Status == e.status || mayHaveCrashed || lacksTag
	isAfter := q.After.Name == "" || e.compare(q.After) > 0
	isInPeriod := !e.ActiveAt.Before(q.Since) && (q.Until.IsZero() || e.ActiveAt.Before(q.Until))
	hasID := q.ID == "" || q.ID == e.Name || containsFold(idOf(e), q.ID)
	hasWorkflow := containsFold(e.workflow, q.Workflow) || isWorkflowInState(e.kind, e.workflow)
	return hasStatus && isAfter && isInPeriod && hasID && hasWorkflow
}

// matches checks the conditions of a query that a catalog cannot decide.
func (r *Reader) matches(ctx context.Context, q Query, item Item) (bool, error) {
	if q.Status != "" && q.Status != item.Status {
		return false, nil
	}
	workflow := recordedWorkflow(item.Kind, &item.Version)
	if q.Workflow == "" || !isWorkflowInState(item.Kind, workflow) {
		return containsFold(workflow, q.Workflow), nil
	}
	found, err := r.client.Agent(item.Name).Restore(ctx, client.WithoutMessages(), client.Stale())
	if errors.Is(err, hawser.ErrNotFound) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	return containsFold(workflowIn(item.Kind, found.State), q.Workflow), nil
}

func containsFold(text, part string) bool {
	return part == "" || strings.Contains(strings.ToLower(text), strings.ToLower(part))
}

// idOf returns the id by which a program knows a conversation or a run.
func idOf(e entry) string {
	if e.kind == Durable {
		return strings.TrimPrefix(e.Name, "runs/")
	}
	segment := path.Base(e.Name)
	if id, err := url.PathUnescape(segment); err == nil {
		return id
	}
	return segment
}

// recordedWorkflow returns the name of the workflow or the graph in the labels and tags of a root, or "".
func recordedWorkflow(kind Kind, v *hawser.Version) string {
	label := v.Labels["workflow"]
	if kind == WorkflowSDK { // workflow//FILE//NAME
		return path.Base(label)
	}
	if kind == Durable { // FORMAT:MODULE:NAME, or without a format in the first releases
		if _, name, _ := strings.Cut(label, ":"); strings.Contains(name, ":") {
			return name
		}
		return label
	}
	for _, tag := range v.Tags {
		if graph, ok := strings.CutPrefix(tag, "graph_id="); ok {
			return graph
		}
	}
	return ""
}

// isWorkflowInState reports whether only a root's state can have the name. The server sets no readable tag
// for a stateless run, for a thread with much metadata, and for a name that is not ASCII.
func isWorkflowInState(kind Kind, recorded string) bool {
	return recorded == "" && (kind == Server || kind == MastraRun)
}

// workflowIn returns the name in the state of the server's thread or of Mastra's run. A malformed state has none.
func workflowIn(kind Kind, state []byte) string {
	var record struct {
		Graph    string `json:"graph_id"`
		Workflow string `json:"workflow_name"`
	}
	if kind == Server {
		_ = json.Unmarshal(state, &record)
		return record.Graph
	}
	var table, key string
	firstRow, _, _ := bytes.Cut(state, []byte("\n"))
	_ = json.Unmarshal(firstRow, &[]any{&table, &key, &record})
	return record.Workflow
}
