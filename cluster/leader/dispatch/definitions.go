// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package dispatch

import (
	"slices"
	"time"

	"github.com/hawserdb/hawser/fsm/queue"
)

// definitionTTL is the time for which a worker's definition of a limit stays in use after the worker's
// last call. It covers the gap between two calls.
const definitionTTL = 2 * time.Second

// definitions holds, by topic, the definitions of limits that the workers of one prefix use. A worker
// replaces only unused definitions in a backlog, so old and new workers do not undo each other's saves.
// A topic has at most [queue.MaxDefinitions], and further definitions count as unused.
type definitions map[string][]definition

type definition struct {
	name string
	// seen is the last cluster time at which a call had the definition.
	seen int64
}

// update records the definitions of the waiting calls, and drops the expired ones. It returns the time
// until a definition may expire in a topic that has several.
func (d definitions) update(calls []*call, now int64) (pause time.Duration) {
	for _, c := range calls {
		if c.isAbandoned() {
			continue
		}
		for _, t := range c.Claim.Topics {
			list := d[t.Name]
			if i := slices.IndexFunc(list, func(one definition) bool { return one.name == t.Definition }); i >= 0 {
				list[i].seen = now
			} else if t.Definition != "" && len(list) < queue.MaxDefinitions {
				d[t.Name] = append(list, definition{t.Definition, now})
			}
		}
	}
	pause = horizon
	for topic, list := range d {
		list = slices.DeleteFunc(list, func(one definition) bool { return time.Duration(now-one.seen) >= definitionTTL })
		if d[topic] = list; len(list) == 0 {
			delete(d, topic)
		}
		if len(list) > 1 {
			for _, one := range list {
				pause = min(pause, definitionTTL-time.Duration(now-one.seen))
			}
		}
	}
	return pause
}

// others returns the definitions that are in use for a topic, except the caller's.
func (d definitions) others(t queue.Topic) (names []string) {
	for _, one := range d[t.Name] {
		if t.Definition != "" && one.name != t.Definition {
			names = append(names, one.name)
		}
	}
	return names
}
