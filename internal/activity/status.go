// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package activity

import (
	"cmp"
	"slices"

	"github.com/hawserdb/hawser"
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
	serverStatuses   = map[string]Status{"status:busy": Running, "status:interrupted": Waiting, "status:error": Failed, "status:idle": Done}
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

// statusOf returns the status that the newest version of a root records.
func statusOf(kind Kind, a hawser.Agent) Status {
	v := a.Version
	switch kind {
	case Server:
		for _, tag := range v.Tags {
			if status, ok := serverStatuses[tag]; ok {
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
		for _, s := range mastraStatuses {
			if hasLabel(v, s.label) {
				return s.status
			}
		}
	case AISDK:
		if hasLabel(v, hawser.LabelAsks) {
			return Waiting
		}
		if a.Owner != "" {
			return Running
		}
	case OpenAI, Claude, ADK, PydanticAI, Mastra:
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
		if isSavedByWorker := v.Epoch > 0 && v.Origin.Number == 0; isSavedByWorker && a.Owner == "" {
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
