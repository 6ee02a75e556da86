// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package layout

import (
	"path"
	"strings"
)

// The default prefixes of the adapters for A2A and ADK.
const (
	a2aTasks    = "a2a"
	a2aPush     = "a2a-push"
	adkSessions = "adk"
)

// IsA2ATask reports whether name has the form of a task of A2A below the default prefix.
func IsA2ATask(name string) bool { return Parent(Parent(name)) == a2aTasks }

// CompanionsOf returns the prefix of the agents that an adapter would store beside name, for that conversation
// alone: the observations of a Mastra thread, or the push configurations of an A2A task.
func CompanionsOf(name string) (prefix string, ok bool) {
	if IsA2ATask(name) {
		return a2aPush + "/" + path.Base(name), true
	}
	store, ok := mastraPrefix(name)
	return store + "/observations/thread:" + path.Base(name), ok
}

// Shared identifies data that a conversation shares with other conversations.
type Shared struct {
	Name string
	// IsPrefix is set if the data is in the agents below Name. Otherwise it is in the agent Name.
	IsPrefix bool
}

// Contains reports whether an agent stores the shared data.
func (s Shared) Contains(name string) bool {
	return name == s.Name || s.IsPrefix && strings.HasPrefix(name, s.Name+"/")
}

// SharedBy returns the data that a conversation with this name would share: the state of an ADK session's
// user, or the indexes and the resources' memory of a Mastra thread.
func SharedBy(name string) []Shared {
	if segments := strings.Split(name, "/"); len(segments) == 4 && segments[0] == adkSessions {
		return []Shared{{Name: Parent(name)}}
	}
	store, ok := mastraPrefix(name)
	if !ok {
		return nil
	}
	return []Shared{{store + "/index/messages", true}, {store + "/index/resources", true}, {store + "/resources", true}}
}

// mastraPrefix returns the prefix of the Mastra store in which name would be a thread.
func mastraPrefix(name string) (prefix string, ok bool) {
	prefix, ok = strings.CutSuffix(Parent(name), "/threads")
	return prefix, ok && prefix != ServerPrefix
}
