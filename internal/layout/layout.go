// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package layout defines by their names which agents store one conversation, which is called a thread.
// It reads no data, so that clients, nodes and readers of archives share the definition.
// [RecordName] likewise names the recovery record of an agent.
//
//	kind     root                      parts
//	Server   server/threads/ID         langgraph/ID and its subgraphs, server/runs/ID/*, server/work/ID,
//	                                   server/large/ID/*, server/due/threads/ID
//	Claude   claude/PROJECT/SESSION    the transcripts below claude/PROJECT/SESSION/subagents
//	Mastra   mastra/threads/ID         mastra/observations/thread:ID
//
// Two rules need more than a name, and package thread applies them. The crons with the tag
// [Thread.Tag] belong to a thread of the server. A LangGraph thread without the server can have any
// prefix: its root is an agent with the content type [CheckpointType], and its parts are the agents
// of that type for which [IsSubgraph] is true.
package layout

import (
	"regexp"
	"slices"
	"strings"

	"github.com/hawserdb/hawser"
)

// The content types of a LangGraph thread or subgraph, and of the agents of [Claude] and [Mastra].
const (
	CheckpointType = "application/vnd.langgraph.checkpoint"
	LinesType      = "application/jsonl"
)

// The prefixes of the LangGraph server's agents.
const (
	ServerPrefix = "server"
	Threads      = "server/threads"
	Runs         = "server/runs"
	Work         = "server/work"
	LargeEvents  = "server/large"
	Crons        = "server/crons"
	Assistants   = "server/assistants"
	Timers       = "server/due"
	Checkpoints  = "langgraph"
	Store        = "langgraph-store"
)

const (
	index              = "server/index"
	threadTag          = "thread:"
	claudePrefix       = "claude/"
	claudeSubagents    = "subagents"
	mastraThreads      = "mastra/threads/"
	mastraObservations = "mastra/observations/thread:"
)

// Kind identifies the program that stores a thread.
type Kind int

// The kinds of threads that names identify.
const (
	// Server is Hawser's LangGraph server.
	Server Kind = iota + 1
	// Claude is the session store for the Claude Agent SDK.
	Claude
	// Mastra is the store for Mastra.
	Mastra
)

// Thread identifies the agents of one conversation within a namespace.
type Thread struct {
	Kind Kind
	ID   string
}

// serverName matches the name of an agent of the server's thread, and captures the thread's id.
var serverName = regexp.MustCompile(`^(?:(?:server/(?:threads|work|due/threads)/` + uuid + `)|(?:langgraph|server/runs|server/large)/` + uuid + `(?:/[^/]+)?)$`)

const uuid = `([0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12})`

// Of returns the thread that an agent with this name belongs to, if that thread exists.
func Of(name string) (Thread, bool) {
	if match := serverName.FindStringSubmatch(name); match != nil {
		return Thread{Server, match[1] + match[2]}, true
	}
	if rest, ok := strings.CutPrefix(name, claudePrefix); ok {
		// Any other name may be a session of a store with a longer prefix, such as claude/TENANT.
		if segments := strings.Split(rest, "/"); len(segments) == 2 || len(segments) > 3 && segments[2] == claudeSubagents {
			return Thread{Claude, segments[0] + "/" + segments[1]}, true
		}
	}
	for _, prefix := range []string{mastraThreads, mastraObservations} {
		if id, ok := strings.CutPrefix(name, prefix); ok && id != "" && !strings.Contains(id, "/") {
			return Thread{Mastra, id}, true
		}
	}
	return Thread{}, false
}

// Root returns the name of the agent without which the thread's program does not find the thread.
func (t Thread) Root() string { return t.Prefixes()[0] }

// Prefixes returns the root's name, followed by the other prefixes that contain the thread's agents.
func (t Thread) Prefixes() []string {
	switch t.Kind {
	case Claude:
		return []string{claudePrefix + t.ID}
	case Mastra:
		if t.HasHashedPart() {
			return []string{mastraThreads + t.ID}
		}
		return []string{mastraThreads + t.ID, mastraObservations + t.ID}
	case Server:
	}
	return []string{Threads + "/" + t.ID, t.Work(), t.Checkpoints(), Runs + "/" + t.ID, LargeEvents + "/" + t.ID, t.Timer()}
}

// HasHashedPart reports whether the id of a Mastra thread is too long for the name of its observations. The
// adapter then names that agent by a hash, which does not identify the thread.
func (t Thread) HasHashedPart() bool {
	isTooLong := len(mastraObservations+t.ID) > hawser.MaxAgentName || strings.HasPrefix(t.ID, hashedStem)
	return t.Kind == Mastra && isTooLong
}

// Contains reports whether name belongs to the thread.
func (t Thread) Contains(name string) bool {
	other, ok := Of(name)
	return ok && other == t
}

// IsNamedBy reports whether an operation on name means the whole thread. That is true of the root,
// and of the checkpoints of the server's thread.
func (t Thread) IsNamedBy(name string) bool {
	return name == t.Root() || t.Kind == Server && name == t.Checkpoints()
}

// Checkpoints returns the name of the agent with the checkpoints of the server's thread.
func (t Thread) Checkpoints() string { return Checkpoints + "/" + t.ID }

// Work returns the name of the agent that the server's worker claims, and whose stream has the events.
func (t Thread) Work() string { return Work + "/" + t.ID }

// Timer returns the name of the timer for the time to live of the server's thread.
func (t Thread) Timer() string { return Timers + "/threads/" + t.ID }

// Tag returns the tag that the server sets on a thread's crons and checkpoints. A fork inherits it.
func (t Thread) Tag() string { return threadTag + t.ID }

// OfTags returns the server's thread whose [Thread.Tag] is among tags.
func OfTags(tags []string) (Thread, bool) {
	for _, tag := range tags {
		if id, ok := strings.CutPrefix(tag, threadTag); ok {
			if t, ok := Of(Threads + "/" + id); ok {
				return t, true
			}
		}
	}
	return Thread{}, false
}

// CronTimer returns the name of a cron's timer.
func CronTimer(cron string) string { return Timers + strings.TrimPrefix(cron, ServerPrefix) }

// HasDerivedTags reports whether the server derives the tags and the order of an agent from its
// state. An old state of such an agent is valid only with its old tags.
func HasDerivedTags(name string) bool {
	return slices.ContainsFunc([]string{Threads, Runs, Crons, Assistants, Timers}, func(prefix string) bool { return strings.HasPrefix(name, prefix+"/") })
}

// IsBookkeeping reports whether an agent of the server has no state of a user, and is valid only in its
// newest version. A restore must not replace such an agent.
func IsBookkeeping(name string) bool {
	t, ok := Of(name)
	return name == index || ok && name == t.Work()
}

// RootsOf returns the names whose purge includes the agent with this name. It recognizes subgraphs only
// below the default prefix.
func RootsOf(name string) (roots []string) {
	if t, ok := Of(name); ok {
		roots = slices.DeleteFunc(t.Prefixes(), func(root string) bool { return root == name || !t.IsNamedBy(root) })
	}
	if strings.HasPrefix(name, Checkpoints+"/") && strings.Count(name, "/") == 2 {
		roots = append(roots, Parent(name))
	}
	return roots
}

// SubagentsOf returns the prefix of the transcripts of a Claude session's subagents, below any prefix.
func SubagentsOf(session string) string { return SubgraphPrefix(session) + claudeSubagents }

// SubgraphPrefix returns the name prefix of a LangGraph thread's subgraphs, with a trailing slash. The
// savers encode a trailing space only at the end of a whole name.
func SubgraphPrefix(thread string) string {
	if stem, ok := strings.CutSuffix(thread, "%20"); ok {
		return stem + " /"
	}
	return thread + "/"
}

// IsSubgraph reports whether name is exactly one segment below a LangGraph thread.
func IsSubgraph(thread, name string) bool {
	rest, ok := strings.CutPrefix(name, SubgraphPrefix(thread))
	return ok && !strings.Contains(rest, "/")
}

// Parent returns the thread that would contain name as a subgraph, or "" if name has only one segment.
func Parent(name string) string {
	parent := name[:max(strings.LastIndex(name, "/"), 0)]
	if stem, ok := strings.CutSuffix(parent, " "); ok {
		return stem + "%20"
	}
	return parent
}
