// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package activity

import (
	"context"
	"strings"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/rpc/pagetoken"
	"github.com/hawserdb/hawser/internal/thread/layout"
)

// maxCalls limits the calls of one scan. A call lists up to hawser.MaxPage agents.
const maxCalls = 1000

// entry holds the fields by which a conversation or a run is selected and sorted.
type entry struct {
	Position
	kind   Kind // empty until the scan has found the root
	status Status
}

func (e *entry) touch(at time.Time) {
	if at.After(e.ActiveAt) {
		e.ActiveAt = at
	}
}

// entries holds an entry for the name of each root.
type entries map[string]*entry

// scan lists a namespace, and reports whether it has reached the end.
func scan(ctx context.Context, c *client.Client) (found entries, isComplete bool, _ error) {
	found = entries{}
	token := ""
	for calls := 0; calls < maxCalls && !isComplete; calls++ {
		for a, err := range c.Agents(ctx, "", client.Limit(hawser.MaxPage), client.From(&token)) {
			if err != nil {
				return nil, false, err
			}
			if a.Version != nil {
				found.add(a)
			}
		}
		token = skipServerParts(token)
		isComplete = token == ""
	}
	found.join()
	return found, isComplete, nil
}

// skipServerParts moves a page token past the server's runs, events or timers if it points into them.
// These agents outnumber the threads, and add nothing to an entry.
func skipServerParts(token string) string {
	last := pagetoken.Last(token)
	t, ok := layout.Of(last)
	if !ok || t.Kind != layout.Server || last == t.Root() || !strings.HasPrefix(last, layout.ServerPrefix+"/") {
		return token
	}
	prefix, _, _ := strings.Cut(last, t.ID)
	return pagetoken.SkipTo(token, prefix+"g") // "g" follows every UUID
}

// add records an agent in the entry of its root.
func (found entries) add(a hawser.Agent) {
	kind, root := identify(a)
	if kind == "" {
		return
	}
	if parent := layout.Parent(root); kind == LangGraph && found.isGraph(parent) {
		root = parent
	}
	e := found[root]
	if e == nil {
		e = &entry{Position: Position{Name: root}}
		found[root] = e
	}
	if root == a.ID.Name {
		e.kind, e.status = kind, statusOf(kind, a)
	}
	if order := a.Version.Order; kind == Server && order > 0 { // a save that only renews the tags keeps the order
		e.touch(time.UnixMicro(int64(order))) //nolint:gosec // an order is below 2^53
	} else {
		e.touch(a.Version.CreatedAt)
	}
}

func (found entries) isGraph(name string) bool {
	return found[name] != nil && found[name].kind == LangGraph
}

// join merges the entries of checkpoints whose root came later in the scan, and removes the entries
// without a root.
func (found entries) join() {
	for name, e := range found {
		if parent := layout.Parent(name); e.kind == LangGraph && found.isGraph(parent) {
			found[parent].touch(e.ActiveAt)
			delete(found, name)
		} else if e.kind == "" {
			delete(found, name)
		}
	}
	for name, e := range found {
		if e.kind != LangGraph {
			continue
		}
		t, ok := layout.Of(name)
		if !ok || t.Kind != layout.Server || found[t.Root()] == nil || found[t.Root()].kind != Server {
			continue
		}
		record := found[t.Root()]
		record.touch(e.ActiveAt)
		// The thread of a stateless run has no tag with its status. Its checkpoints do not record a failure.
		if record.status == "" && name == t.Checkpoints() && e.status != Done {
			record.status = e.status
		}
		delete(found, name)
	}
}
