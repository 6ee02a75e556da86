// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package activity lists the conversations and runs of a namespace by their last activity.
//
// No index has that order for all kinds, so a [Lister] scans the names, labels and tags of the namespace's
// agents, and caches the result if the namespace is large. Package layout defines the agents of a
// conversation.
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
	"github.com/hawserdb/hawser/internal/layout"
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
	// Until excludes the items whose last activity is not earlier, unless it is zero.
	Until time.Time
	// ID is a part of the required id in any case, or the whole name of the root.
	ID string
	// Workflow is a part of the name of the required workflow or graph, in any case.
	Workflow string
	// After is the end of the previous page, or zero.
	After Position
	// Limit is the maximum number of items, and must be positive.
	Limit int
	// AllowPreview lets a first page return only the server's threads instead of waiting for a long scan.
	AllowPreview bool
}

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
	// IsComplete is false if the namespace has more agents than a scan reads, and for a preview.
	IsComplete bool
	// IsPreview is set if the page has only the server's threads, and no Next.
	IsPreview bool
}

// List returns a page of the conversations and runs that the client may read. The client must be
// connected to a single node.
func (l *Lister) List(ctx context.Context, c *client.Client, q Query) (Page, error) {
	r, err := NewReader(ctx, c)
	if err != nil {
		return Page{}, err
	}
	found, err := l.load(ctx, r, q)
	if err != nil {
		return Page{}, err
	}
	page := Page{IsComplete: found.isComplete, IsPreview: found.isPreview}
	var newest []Position // one more than the limit, which shows whether another page follows
	for _, e := range found.entries {
		if e.kind.IsRun() {
			page.Runs++
		} else {
			page.Conversations++
		}
		if q.mayMatch(e) {
			i, _ := slices.BinarySearchFunc(newest, e.Position, Position.compare)
			newest = slices.Insert(newest, i, e.Position)
			newest = newest[:min(len(newest), q.Limit+1)]
		}
	}
	if len(newest) > q.Limit && !page.IsPreview {
		page.Next = newest[q.Limit-1]
	}
	for _, position := range newest[:min(len(newest), q.Limit)] {
		item, exists, err := r.describe(ctx, position)
		if err != nil {
			return Page{}, err
		}
		if !exists {
			continue
		}
		isMatch, err := r.matches(ctx, q, item)
		if err != nil {
			return Page{}, err
		}
		if isMatch {
			page.Items = append(page.Items, item)
		}
	}
	return page, nil
}

// describe returns the item at a position, unless its root has been deleted or replaced since the scan.
func (r *Reader) describe(ctx context.Context, position Position) (item Item, exists bool, _ error) {
	root, err := r.show(ctx, position.Name)
	kind, _ := identify(root)
	if err != nil || kind == "" {
		return Item{}, false, err
	}
	item = Item{Position: position, Kind: kind, Version: *root.Version}
	if kind == Server {
		t, _ := layout.Of(position.Name)
		checkpoints, err := r.show(ctx, t.Checkpoints())
		if err != nil {
			return Item{}, false, err
		}
		item.Checkpoints = checkpoints.Version
	}
	item.Status, err = r.StatusOf(ctx, root)
	return item, true, err
}
