// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"iter"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// WatchOption is an option of [Client.Watch].
type WatchOption func(r *hawserv1.WatchRequest)

// Prefix restricts a watch to names that start with these segments: "crew" matches crew and crew/a,
// but not crewman.
func Prefix(prefix string) WatchOption {
	return func(r *hawserv1.WatchRequest) { r.Prefix = prefix }
}

// Name restricts a watch to one agent or lock.
func Name(name string) WatchOption { return func(r *hawserv1.WatchRequest) { r.Name = name } }

// Kinds restricts a watch to events of these kinds.
func Kinds(kinds ...hawser.EventKind) WatchOption {
	return func(r *hawserv1.WatchRequest) {
		for _, k := range kinds {
			r.Kinds = append(r.Kinds, hawserv1.EventKind(k))
		}
	}
}

// After starts a watch after a cursor from an earlier watch. The zero value starts at the current
// revision.
func After(cursor hawser.Cursor) WatchOption {
	return func(r *hawserv1.WatchRequest) { r.Cursor = cursor.String() }
}

// Batch is a group of events that a watch delivers together.
type Batch struct {
	// Events is in chronological order, and never splits a revision. It is empty in the first
	// batch, and in periodic batches while nothing happens.
	Events []hawser.Event
	// Cursor is the position after these events. A watch on any node can resume from it.
	Cursor hawser.Cursor
}

// Watch yields the events of the namespace in order, without gaps or duplicates. If the connection
// breaks, it resumes on another node. The cluster retains events for one hour, up to a million
// events.
//
// The watch starts when the loop starts, and not when Watch returns. Its first batch is empty, and
// every change after that batch is reported.
//
// Watch stops when ctx ends or an error occurs:
//   - hawser.ErrOverloaded if the caller is too slow. Resume from the last cursor.
//   - hawser.ErrCompacted if the cursor is too old. Read the state, then start a new watch.
//   - hawser.ErrWrongGeneration if the cluster was restored from an archive. Read the state, then
//     start a new watch.
func (c *Client) Watch(ctx context.Context, opts ...WatchOption) iter.Seq2[Batch, error] {
	req := &hawserv1.WatchRequest{Namespace: c.cfg.Namespace}
	for _, opt := range opts {
		opt(req)
	}
	req.Name = c.local(req.GetName())
	return func(yield func(Batch, error) bool) {
		cl := c.readAnywhere("watch", req.GetName()+req.GetPrefix())
		for m, err := range resume(ctx, cl, hawserv1.NewWatchClient(cl).Watch, req, hawser.ErrOverloaded) {
			b := Batch{Events: convert(m.GetEvents(), wire.EventFromProto)}
			if err == nil {
				b.Cursor, err = hawser.ParseCursor(m.GetCursor())
			}
			if err != nil {
				yield(Batch{}, err)
				return
			}
			if req.Cursor = m.GetCursor(); !yield(b, nil) {
				return
			}
		}
	}
}
