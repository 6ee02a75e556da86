// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package activity lists the conversations and runs of a namespace by their last activity.
//
// No index has that order for all kinds, so each page scans the names, labels and tags of the
// namespace's agents. It reads no state. Package thread/layout defines the agents of a conversation.
package activity

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/thread/layout"
)

// Position is the place of a conversation or a run in the list.
type Position struct {
	// Name is the name of the root agent.
	Name string
	// ActiveAt is the time of the newest save.
	ActiveAt time.Time
}

// compare sorts the most recent activity first.
func (p Position) compare(other Position) int {
	return cmp.Or(other.ActiveAt.Compare(p.ActiveAt), strings.Compare(p.Name, other.Name))
}

// String returns the position as a page token. The token of the zero position is empty.
func (p Position) String() string {
	if p.Name == "" {
		return ""
	}
	return fmt.Sprintf("%d:%s", p.ActiveAt.UnixNano(), p.Name)
}

// UnmarshalText parses a token that String has returned.
func (p *Position) UnmarshalText(text []byte) error {
	digits, name, _ := strings.Cut(string(text), ":")
	nanoseconds, err := strconv.ParseInt(digits, 10, 64)
	if len(text) > 0 && (err != nil || name == "") {
		return errors.New("must be the field next of an earlier page")
	}
	*p = Position{name, time.Unix(0, nanoseconds)}
	return nil
}

// Query selects a page.
type Query struct {
	// Status is the required status, or empty for any.
	Status Status
	// Since excludes the items whose last activity is earlier.
	Since time.Time
	// After is the end of the previous page, or zero.
	After Position
	// Limit is the maximum number of items, and must be positive.
	Limit int
}

// mayMatch reports whether an entry matches, or may match once its process has been checked.
func (q Query) mayMatch(e *entry) bool {
	hasStatus := q.Status == "" || q.Status == e.status || q.Status == Crashed && e.mayHaveCrashed()
	isAfter := q.After.Name == "" || e.compare(q.After) > 0
	return hasStatus && isAfter && !e.ActiveAt.Before(q.Since)
}

func (e *entry) mayHaveCrashed() bool { return e.kind == LangGraph && e.status == Running }

// Item is a conversation or a run.
type Item struct {
	Position
	Kind   Kind
	Status Status
	// Version is the newest version of the root.
	Version hawser.Version
	// Checkpoints is the newest version of the checkpoints of the server's thread, or nil.
	Checkpoints *hawser.Version
}

// Page is a part of the list.
type Page struct {
	Items []Item
	// Next is the After of the next page, or zero. A page can be short although another page follows.
	Next Position
	// Conversations and Runs count the whole namespace, regardless of the query.
	Conversations, Runs int
	// IsComplete is false if the namespace has more agents than a scan reads.
	IsComplete bool
}

// List returns a page of the conversations and runs that the client may read. After the scan, it makes
// at most two calls for each item.
func List(ctx context.Context, c *client.Client, q Query) (Page, error) {
	found, isComplete, err := scan(ctx, c)
	if err != nil {
		return Page{}, err
	}
	page := Page{IsComplete: isComplete}
	var matches []*entry
	for _, e := range found {
		if e.kind.IsRun() {
			page.Runs++
		} else {
			page.Conversations++
		}
		if q.mayMatch(e) {
			matches = append(matches, e)
		}
	}
	slices.SortFunc(matches, func(a, b *entry) int { return a.compare(b.Position) })
	if len(matches) > q.Limit {
		matches = matches[:q.Limit]
		page.Next = matches[q.Limit-1].Position
	}
	for _, e := range matches {
		item, err := describe(ctx, c, e)
		if err != nil {
			return Page{}, err
		}
		if item != nil && (q.Status == "" || q.Status == item.Status) {
			page.Items = append(page.Items, *item)
		}
	}
	return page, nil
}

// describe returns the item of an entry, or nil if the root has been deleted since the scan.
func describe(ctx context.Context, c *client.Client, e *entry) (*Item, error) {
	root, err := newest(ctx, c, e.Name)
	if root == nil {
		return nil, err
	}
	item := &Item{Position: e.Position, Kind: e.kind, Status: e.status, Version: *root}
	if e.kind == Server {
		t, _ := layout.Of(e.Name)
		item.Checkpoints, err = newest(ctx, c, t.Checkpoints())
		return item, err
	}
	if e.mayHaveCrashed() {
		for w, err := range c.Waiting(ctx, e.Name, client.Limit(hawser.DefaultPage)) {
			if err != nil {
				return nil, err
			}
			if w.Kind == hawser.WaitingCrash && w.Agent.Name == e.Name {
				item.Status = Crashed
			}
		}
	}
	return item, nil
}

// newest returns an agent's newest version, or nil if the client can see none.
func newest(ctx context.Context, c *client.Client, name string) (*hawser.Version, error) {
	a, err := c.Agent(name).Show(ctx)
	if errors.Is(err, hawser.ErrNotFound) || errors.Is(err, hawser.ErrPermissionDenied) {
		return nil, nil //nolint:nilnil // an agent without a version is no error
	}
	return a.Version, err
}
