// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package activity

import (
	"path"
	"slices"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/layout"
)

// Kind identifies the program that stores a conversation or a run.
type Kind string

// The kinds of conversations.
const (
	Server     Kind = "langgraph-server"
	LangGraph  Kind = "langgraph"
	AISDK      Kind = "ai-sdk"
	OpenAI     Kind = "openai"
	Claude     Kind = "claude"
	ADK        Kind = "adk"
	PydanticAI Kind = "pydantic-ai"
	Mastra     Kind = "mastra"
	Eino       Kind = "eino"
)

// The kinds of runs.
const (
	Durable     Kind = "durable"
	WorkflowSDK Kind = "workflow-sdk"
	MastraRun   Kind = "mastra-run"
	A2A         Kind = "a2a"
)

// IsRun reports whether the kind is a kind of run.
func (k Kind) IsRun() bool { return k == Durable || k == WorkflowSDK || k == MastraRun || k == A2A }

// declaredKinds lists the values of [layout.KindLabel].
var declaredKinds = []Kind{OpenAI, Mastra, Eino}

// sessions describes the adapters that store each conversation or run in one agent. An agent belongs to
// an adapter if it has the adapter's label, or else the default name pattern and the content type.
var sessions = []struct {
	kind        Kind
	label       string
	pattern     string
	contentType string
}{
	{AISDK, "chat.request", "chats/*", "application/json"},
	{OpenAI, "openai.operation", "sessions/*", layout.LinesType},
	{Claude, "claude.summary-0", "", ""}, // package layout defines the default names
	{ADK, "adk.session-0", "adk/*/*/*", layout.LinesType},
	{PydanticAI, "conversation-0", "conversations/*", layout.LinesType},
	{MastraRun, "", "mastra/runs/*", layout.LinesType},
	{A2A, "a2a.state", "", ""},
	{Eino, "", "eino/*", ""},
}

// identify returns the kind of an agent, and the name of the root of its conversation or
// run. The kind is empty for any other agent. A LangGraph checkpoint is its own root, because only the
// other agents show whether it is a subgraph or belongs to the server.
func identify(a hawser.Agent) (kind Kind, root string) {
	name, v := a.ID.Name, a.Version
	if v == nil {
		return "", ""
	}
	if declared := Kind(v.Labels[layout.KindLabel]); slices.Contains(declaredKinds, declared) {
		return declared, name
	}
	if v.ContentType == layout.CheckpointType {
		return LangGraph, name
	}
	if t, ok := layout.Of(name); ok {
		switch isLines := v.ContentType == layout.LinesType; {
		case t.Kind == layout.Server && name == t.Root():
			return Server, name
		case t.Kind == layout.Claude && isLines:
			return Claude, t.Root()
		case t.Kind == layout.Mastra && isLines:
			return Mastra, t.Root()
		}
	}
	if strings.HasPrefix(name, "runs/") && hasLabel(v, "run") {
		return Durable, name
	}
	if v.ContentType == layout.LinesType && strings.HasSuffix(path.Dir(name), "/runs") {
		if hasLabel(v, "workflow") {
			return WorkflowSDK, name
		}
		if mastraStatus(v) != "" {
			return MastraRun, name
		}
	}
	for _, s := range sessions {
		hasDefaultName, _ := path.Match(s.pattern, name) // the patterns are valid
		if hasLabel(v, s.label) || hasDefaultName && v.ContentType == s.contentType {
			return s.kind, name
		}
	}
	return "", ""
}

// ConversationOf returns the root of the conversation or the A2A task that an agent with this newest
// version belongs to, or "". A LangGraph checkpoint is its own root.
func ConversationOf(v hawser.Version) string {
	kind, root := identify(hawser.Agent{ID: v.Agent, Version: &v})
	if kind.IsRun() && kind != A2A {
		return ""
	}
	return root
}

func hasLabel(v *hawser.Version, name string) bool {
	_, ok := v.Labels[name]
	return ok
}
