// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package activity

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/layout"
	"github.com/hawserdb/hawser/internal/oldtext"
)

// Status is the state of a conversation or a run. It is empty if the program stores none.
type Status string

// The statuses, which docs/reference/console.md defines for each kind.
const (
	Running   Status = "running"
	Waiting   Status = "waiting"
	Failed    Status = "failed"
	Crashed   Status = "crashed"
	Cancelled Status = "cancelled"
	Done      Status = "done"
)

// Statuses lists all statuses.
var Statuses = []Status{Running, Waiting, Failed, Crashed, Cancelled, Done}

var (
	serverStatuses   = map[string]Status{"busy": Running, "interrupted": Waiting, "error": Failed, "idle": Done}
	workflowStatuses = map[string]Status{"pending": Running, "running": Running, "completed": Done, "failed": Failed, "cancelled": Cancelled}
	// a2aStatuses is indexed by the numbers of A2A's TaskState.
	a2aStatuses = map[string]Status{"1": Running, "2": Running, "3": Done, "4": Failed, "5": Cancelled, "6": Waiting, "7": Failed, "8": Waiting}
	// mastraStatuses has the labels of Mastra's runs. A run has one label for each status of its nested
	// workflows, and the first match decides.
	mastraStatuses = []struct {
		label  string
		status Status
	}{
		{"status.running", Running},
		{"status.pending", Running},
		{"status.suspended", Waiting},
		{"status.waiting", Waiting},
		{"status.failed", Failed},
		{"status.canceled", Cancelled},
		{"status.success", Done},
	}
)

// StatusOf returns the status of the conversation or run whose root is a. The checkpoints of the server's
// thread have the status of that thread, and any other agent has none.
func (r *Reader) StatusOf(ctx context.Context, a hawser.Agent) (Status, error) {
	kind, root := identify(a)
	if kind == "" || root != a.ID.Name {
		return "", nil
	}
	status := recordedStatus(kind, a)
	switch {
	case kind == LangGraph:
		return r.checkpointStatus(ctx, a, status)
	case kind == Server && status == "":
		return r.statusInRecord(ctx, root)
	}
	return status, nil
}

// checkpointStatus returns the status of an agent with LangGraph checkpoints, whose labels say recorded.
// A subgraph has no status, a served thread has that of its record, and a running thread may have crashed.
func (r *Reader) checkpointStatus(ctx context.Context, a hawser.Agent, recorded Status) (Status, error) {
	name := a.ID.Name
	if parent := layout.Parent(name); strings.Contains(parent, "/") { // a thread's name has a prefix
		thread, err := r.show(ctx, parent)
		if kind, _ := identify(thread); err != nil || kind == LangGraph {
			return "", err
		}
	}
	if t, ok := layout.Of(name); ok && t.Kind == layout.Server {
		record, err := r.show(ctx, t.Root())
		switch {
		case err != nil:
			return "", err
		case record.Version != nil:
			return r.StatusOf(ctx, record)
		case !r.mayRead(t.Root()) && a.Fenced && recorded == Done:
			return "", nil // the server claims its checkpoints, and they look the same after a failure
		}
	}
	if recorded != Running {
		return recorded, nil
	}
	for w, err := range r.client.Waiting(ctx, name, client.Limit(hawser.DefaultPage), client.Stale()) {
		if err != nil {
			return "", err
		}
		if w.Kind == hawser.WaitingCrash && w.Agent.Name == name {
			return Crashed, nil
		}
	}
	return Running, nil
}

// statusInRecord loads the status of the server's thread. The server of 0.4.0 sets no tag with the status
// of a stateless run.
func (r *Reader) statusInRecord(ctx context.Context, name string) (Status, error) {
	found, err := r.client.Agent(name).Restore(ctx, client.WithoutMessages(), client.Stale())
	if errors.Is(err, hawser.ErrNotFound) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	var record struct {
		Status string `json:"status"`
	}
	_ = json.Unmarshal(found.State, &record) // a malformed record has no status
	return serverStatuses[record.Status], nil
}

// recordedStatus returns the status that the labels and tags of an agent's newest version record.
func recordedStatus(kind Kind, a hawser.Agent) Status {
	v := a.Version
	switch kind {
	case Server:
		for _, tag := range v.Tags {
			key, value, _ := strings.Cut(tag, ":")
			if status, ok := serverStatuses[value]; ok && (key == "status" || key == "stateless-status") {
				return status
			}
		}
	case LangGraph:
		return graphStatus(v)
	case Durable:
		return durableStatus(a)
	case WorkflowSDK:
		if hasLabel(v, "waiting") {
			return Waiting
		}
		return workflowStatuses[v.Labels["status"]]
	case A2A:
		return a2aStatuses[v.Labels["a2a.state"]]
	case MastraRun:
		return mastraStatus(v)
	case AISDK:
		if hasLabel(v, hawser.LabelAsks) {
			return Waiting
		}
		if a.Owner != "" {
			return Running
		}
	case OpenAI, Claude, ADK, PydanticAI, Mastra, Eino:
	}
	return ""
}

func mastraStatus(v *hawser.Version) Status {
	for _, s := range mastraStatuses {
		if hasLabel(v, s.label) {
			return s.status
		}
	}
	return ""
}

// graphStatus returns the status of a LangGraph thread. A thread whose process has died keeps the labels
// of a running thread.
func graphStatus(v *hawser.Version) Status {
	isInRun := hasLabel(v, hawser.LabelLease)
	isCopy := v.Origin.Number != 0
	switch status := Status(v.Labels["status"]); {
	case hasLabel(v, hawser.LabelCrashed):
		return Crashed
	case isInRun && !isCopy:
		return Running
	case isInRun || hasLabel(v, hawser.LabelAsks) || hasLabel(v, "answered"):
		return Waiting
	case slices.Contains([]Status{Waiting, Failed, Cancelled}, status):
		return status
	}
	return Done
}

func durableStatus(a hawser.Agent) Status {
	v := a.Version
	switch v.Labels["run"] {
	case "open":
		isAnswer := hasLabel(v, "question") // the node claims a run to save an answer, and keeps this label
		if isSavedByWorker := v.Epoch > 0 && v.Origin.Number == 0 && !isAnswer; isSavedByWorker && a.Owner == "" {
			return Crashed
		}
		return Running
	case "waiting":
		kind := Status(cmp.Or(v.Labels["question_kind"], oldtext.FailureKind(v.Labels["question"])))
		if kind == Failed || kind == Crashed {
			return kind
		}
		return Waiting
	case "sleeping":
		return Waiting
	case "cancelled":
		return Cancelled
	case "done":
		return Done
	}
	return ""
}
