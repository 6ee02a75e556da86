// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package activity

import (
	"context"
	"strings"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/layout"
	"github.com/hawserdb/hawser/internal/rpc/pagetoken"
)

// head summarizes the newest version of an agent that belongs to a conversation or a run.
type head struct {
	kind     Kind
	root     string // as identify returns it
	status   Status
	workflow string // as recordedWorkflow returns it
	activeAt time.Time
	// latest is the newest activeAt of a root and its parts. It is valid only within catalog.entries.
	latest time.Time
}

// catalog holds the heads of a namespace, and the progress of the scan that finds them.
type catalog struct {
	heads      map[string]*head // by agent name
	token      string           // of the scan's next call
	calls      int
	isComplete bool
}

func newCatalog() *catalog { return &catalog{heads: map[string]*head{}} }

// scan continues to list the namespace, until its end or until the catalog has made maxCalls calls.
func (cat *catalog) scan(ctx context.Context, c *client.Client, maxCalls int) error {
	for ; cat.calls < maxCalls && !cat.isComplete; cat.calls++ {
		for a, err := range c.Agents(ctx, "", client.Limit(hawser.MaxPage), client.From(&cat.token)) {
			if err != nil {
				return err
			}
			cat.set(a.ID.Name, a)
		}
		cat.token = skipServerParts(cat.token)
		cat.isComplete = cat.token == ""
	}
	return nil
}

// preview returns a catalog with the server's most recently updated threads, and with the newest threads
// that have the query's status. The index of tags has them in that order. The catalog is empty if the
// index cannot be read.
func preview(ctx context.Context, r *Reader, q Query) *catalog {
	cat := newCatalog()
	if !r.mayRead(layout.Threads) {
		return cat
	}
	tags := []string{"listed:threads"}
	for name, status := range serverStatuses {
		if status == q.Status {
			tags = append(tags, "status:"+name)
		}
	}
	for _, tag := range tags {
		for a, err := range r.client.Agents(ctx, layout.Threads, client.HasTags(tag), client.Limit(q.Limit)) {
			if err != nil {
				return newCatalog()
			}
			cat.set(a.ID.Name, a)
		}
	}
	return cat
}

// isServerPart reports whether an agent stores a run, the events or the timer of the server's thread.
// These agents outnumber the threads, and have no head.
func isServerPart(name string) bool {
	if !strings.HasPrefix(name, layout.ServerPrefix+"/") {
		return false
	}
	t, ok := layout.Of(name)
	return ok && name != t.Root()
}

// skipServerParts moves a page token past the server's runs, events or timers if it points into them.
func skipServerParts(token string) string {
	last := pagetoken.Last(token)
	if !isServerPart(last) {
		return token
	}
	t, _ := layout.Of(last)
	prefix, _, _ := strings.Cut(last, t.ID)
	return pagetoken.SkipTo(token, prefix+"g") // "g" follows every UUID
}

// set replaces the head of an agent. It removes the head if the agent has no version.
func (cat *catalog) set(name string, a hawser.Agent) {
	kind, root := identify(a)
	if kind == "" {
		delete(cat.heads, name)
		return
	}
	h := &head{kind: kind, root: root, status: recordedStatus(kind, a), workflow: recordedWorkflow(kind, a.Version), activeAt: a.Version.CreatedAt}
	if order := a.Version.Order; kind == Server && order > 0 { // a save that only renews the tags keeps the order
		h.activeAt = time.UnixMicro(int64(order)) //nolint:gosec // an order is below 2^53
	}
	cat.heads[name] = h
}

// rootOf returns the head of the root of an agent's conversation or run, or nil if that root is missing.
func (cat *catalog) rootOf(h *head) *head {
	if h.kind != LangGraph {
		return cat.heads[h.root]
	}
	if rest, ok := strings.CutPrefix(h.root, layout.Checkpoints+"/"); ok {
		id, _, _ := strings.Cut(rest, "/")
		if record := cat.heads[layout.Threads+"/"+id]; record != nil && record.kind == Server {
			return record
		}
	}
	if parent := cat.heads[layout.Parent(h.root)]; parent != nil && parent.kind == LangGraph {
		return cat.rootOf(parent)
	}
	return h
}

// entry holds the fields by which a conversation or a run is selected and sorted.
type entry struct {
	Position
	kind     Kind
	status   Status
	workflow string
}

// entries returns an entry for each conversation and run, in no order.
func (cat *catalog) entries() []entry {
	for _, h := range cat.heads {
		h.latest = h.activeAt
	}
	var roots []*head
	for name, h := range cat.heads {
		root := h
		if h.kind == LangGraph || h.root != name {
			root = cat.rootOf(h)
		}
		if root == h {
			roots = append(roots, h)
		} else if root != nil && h.activeAt.After(root.latest) {
			root.latest = h.activeAt
		}
	}
	found := make([]entry, len(roots))
	for i, h := range roots {
		found[i] = entry{Position{h.root, h.latest}, h.kind, h.status, h.workflow}
	}
	return found
}
