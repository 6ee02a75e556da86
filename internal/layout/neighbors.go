// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package layout

import (
	"bytes"
	"encoding/json"
	"path"
	"regexp"
	"strings"
)

// The default prefixes of the adapter for A2A.
const (
	a2aTasks = "a2a"
	a2aPush  = "a2a-push"
)

// A2ATaskLabel is a label that every version of an A2A task has, below any prefix.
const A2ATaskLabel = "a2a.state"

// DurableRuns precedes the id in the name of a durable run.
const DurableRuns = "runs/"

// KindLabel is the label by which an adapter declares the root of a conversation below any prefix.
const KindLabel = "conversation.kind"

// JSONType is the content type of an A2A task, and of the state of an ADK user.
const JSONType = "application/json"

// IsA2ATask reports whether name has the form of a task of A2A below the default prefix.
func IsA2ATask(name string) bool { return Parent(Parent(name)) == a2aTasks }

// MayHaveCustomLayout reports whether name may be a conversation of A2A, ADK, Claude, Mastra or the Workflow
// SDK that [Of] does not recognize. Each of those names has at least two segments after its prefix.
func MayHaveCustomLayout(name string) bool {
	_, isKnown := Of(name)
	return !isKnown && strings.Count(name, "/") >= 2
}

// TaskIDOf returns the last segment of the A2A task that name would belong to as PREFIX/TASK/OWNER, or "".
// The prefix of push configurations is independent of the prefix of tasks.
func TaskIDOf(name string) string {
	if !MayHaveCustomLayout(name) {
		return ""
	}
	return path.Base(Parent(name))
}

// IsPushConfig reports whether a state of the type [LinesType] may list push configurations of A2A. Such
// a list begins empty.
func IsPushConfig(state []byte) bool {
	var config struct{ TaskID, URL string }
	line, _, _ := bytes.Cut(state, []byte("\n"))
	_ = json.Unmarshal(line, &config) // the state of another program has no such fields
	return len(state) == 0 || config.TaskID != "" && config.URL != ""
}

// CompanionsOf returns the prefix of the agents that an adapter would store beside name, for that conversation
// alone: the observations of a Mastra thread, or the push configurations of an A2A task.
func CompanionsOf(name string) (prefix string, ok bool) {
	if IsA2ATask(name) {
		return a2aPush + "/" + path.Base(name), true
	}
	store, ok := mastraPrefix(name)
	return store + "/observations/thread:" + path.Base(name), ok
}

// RootOfPart returns the Claude session or the Mastra thread that name would be a part of, below any prefix.
func RootOfPart(name string) (root string, ok bool) {
	if session, _, ok := strings.Cut(name, "/"+claudeSubagents+"/"); ok {
		return Parent(session + "/" + claudeSubagents), true
	}
	store, id, ok := strings.Cut(name, "/observations/thread:")
	return store + "/threads/" + id, ok && !strings.Contains(id, "/")
}

// childSegments matches the segments that durable runs append to the ids of their children.
var childSegments = regexp.MustCompile(`^(/[^/]*-[0-9a-f]{12})+$`)

// MayDescendFrom reports whether name has the form of a descendant of the durable run with the name run.
func MayDescendFrom(name, run string) bool {
	rest, ok := strings.CutPrefix(name, run)
	return ok && strings.HasPrefix(run, DurableRuns) && childSegments.MatchString(rest)
}

// hashedStem begins the segment that an adapter uses instead of an id that does not fit into a name.
const hashedStem = "%-"

// Shared identifies data that a conversation shares with other conversations.
type Shared struct {
	Name string
	// IsPrefix is set if the data is in the agents below Name. Otherwise it is in the agent Name.
	IsPrefix bool
	// Stem begins the segment after Name in the names of those agents.
	Stem string
}

// Contains reports whether an agent stores the shared data.
func (s Shared) Contains(name string) bool {
	if s.IsPrefix {
		return strings.HasPrefix(name, s.Name+"/"+s.Stem)
	}
	return name == s.Name
}

// MayExist reports whether the shared data may be stored, given the first agent at or below its name.
func (s Shared) MayExist(first string) bool {
	// The stems sort before the names of threads, so only hashed names can precede them.
	return s.Contains(first) || strings.HasPrefix(first, s.Name+"/"+hashedStem)
}

// String returns the name or prefix, or a pattern if there is a stem.
func (s Shared) String() string {
	if s.Stem == "" {
		return s.Name
	}
	return s.Name + "/" + s.Stem + "*"
}

// SharedBy returns the data that a conversation with this name and the type [LinesType] would share, below any
// prefix: the state of an ADK session's user, or the indexes, resources and runs of a Mastra thread's store.
func SharedBy(name string) (shared []Shared) {
	if MayHaveCustomLayout(Parent(name)) { // PREFIX/APP/USER
		shared = append(shared, Shared{Name: Parent(name)})
	}
	store, ok := mastraPrefix(name)
	if !ok {
		return shared
	}
	for _, kind := range []string{"index/messages", "index/observations", "index/resources", "resources", "runs"} {
		shared = append(shared, Shared{Name: store + "/" + kind, IsPrefix: true})
	}
	// A hashed name does not show whether the observations belong to this thread, to its resource or to neither.
	for _, stem := range []string{hashedStem, "resource:"} {
		shared = append(shared, Shared{Name: store + "/observations", IsPrefix: true, Stem: stem})
	}
	return shared
}

// MastraRecheckOf returns the agent that asks Mastra's adapter to index the thread with this name again. Its name
// is as long as the thread's.
func MastraRecheckOf(name string) (mark string, ok bool) {
	store, ok := mastraPrefix(name)
	return store + "/recheck/" + path.Base(name), ok
}

// mastraPrefix returns the prefix of the Mastra store in which name would be a thread.
func mastraPrefix(name string) (prefix string, ok bool) {
	prefix, ok = strings.CutSuffix(Parent(name), "/threads")
	return prefix, ok && prefix != ServerPrefix
}
