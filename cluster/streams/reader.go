// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package streams

import (
	"errors"
	"math"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/stream"
	"github.com/hawserdb/hawser/internal/rpc/feed"
)

const op = "follow stream"

// Reader follows one stream. Create one with [Hub.Open].
type Reader struct {
	hub      *Hub
	agent    hawser.AgentID
	wake     func()
	position hawser.StreamPosition
	// fromNow makes the first read skip the stored events. hasRead is set after the first read.
	fromNow, hasRead bool
	// created is the time of the agent's first version, once the reader has seen the agent.
	created int64
	// outages is the value of Hub.outages when the reader was opened. That counter rises while the
	// node has no leader, and any change of it ends the reader.
	outages uint64
	// isCaughtUp is set if the previous read returned the stream's newest event.
	isCaughtUp bool
	change     change // guarded by Hub.mu
}

// change describes what has happened to a stream since a reader's previous read.
type change struct {
	isPending bool
	// If the only change is one small append, output holds its encoded events, and last is the
	// number of its last event.
	output []byte
	last   uint64
}

// Open returns a reader, which the caller must close. The state machine must have applied every
// entry that was committed when the request arrived, because the request's position may come from
// another node.
func (h *Hub) Open(req feed.Request) *Reader {
	r := &Reader{hub: h, agent: req.Agent, wake: req.Wake, position: req.After, fromNow: req.FromNow, outages: h.outages.Load()}
	h.open.Add(1)
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.readers[r.agent] == nil {
		h.readers[r.agent] = map[*Reader]struct{}{}
	}
	h.readers[r.agent][r] = struct{}{}
	return r
}

// Bind restricts a new reader to the agent whose first version has the time created. If that agent
// no longer exists, the stream ends as deleted. The time 0 allows any agent.
func (r *Reader) Bind(created int64) { r.created = created }

// Close releases the reader. It must be called exactly once.
func (r *Reader) Close() {
	h := r.hub
	h.open.Add(-1)
	h.mu.Lock()
	defer h.mu.Unlock()
	if delete(h.readers[r.agent], r); len(h.readers[r.agent]) == 0 {
		delete(h.readers, r.agent)
	}
}

// Read returns the next events without waiting. The error matches hawser.ErrCompacted if events
// after the reader's position are no longer stored.
func (r *Reader) Read() (feed.Page, error) {
	switch {
	case r.hub.isClosed.Load():
		return feed.Page{}, errStopping
	case r.hub.outages.Load() != r.outages:
		return feed.Page{}, errLeaderless
	}
	if events := r.takeAppended(); events != nil {
		r.position = events[len(events)-1].Position
		r.hub.delivered.Add(int64(len(events)))
		return feed.Page{Events: events, Position: r.position, Exists: true}, nil
	}
	view, err := r.hub.view()
	if err != nil {
		return feed.Page{}, err
	}
	after, generation := r.position.Number, view.Info().Generation
	if r.fromNow {
		after = math.MaxUint64
	}
	stored, err := stream.Read(view.Tx(), r.agent, after)
	if err = errors.Join(err, view.Close()); err != nil {
		return feed.Page{}, err
	}
	if r.fromNow || r.position.Number == 0 {
		r.position = hawser.StreamPosition{Generation: generation}
	}
	if r.fromNow {
		r.position.Number, r.fromNow = stored.Last, false
	}
	if r.position.Generation != generation {
		return feed.Page{}, r.gone("the position is from before the cluster was restored or recovered")
	}
	return r.advance(stored)
}

// takeAppended clears the pending change. If that change is one append that directly follows the
// reader's position, takeAppended returns its events. Otherwise it returns nil, and the caller must
// read from the state machine.
func (r *Reader) takeAppended() []hawser.StreamEvent {
	r.hub.mu.Lock()
	c := r.change
	r.change = change{}
	r.hub.mu.Unlock()
	if c.output == nil || !r.isCaughtUp {
		return nil
	}
	events := stream.ParseOutput(c.output, hawser.StreamPosition{Generation: r.position.Generation, Number: c.last})
	if len(events) == 0 || events[0].Position.Number != r.position.Number+1 {
		return nil
	}
	return events
}

// advance moves the reader's position past the events in the page stored, which was read from the
// state machine. It returns the page to deliver.
func (r *Reader) advance(stored stream.Page) (feed.Page, error) {
	at := r.position.Number
	isForeign := at != 0 && (at < stored.Begun || at > stored.Last)
	switch {
	case isForeign && !r.hasRead:
		return feed.Page{}, r.gone("the position is not in this stream, which may have been deleted")
	case isForeign, r.created != 0 && r.created != stored.Created:
		return feed.Page{Position: r.position, End: "deleted"}, nil
	case at != 0 && at < stored.Expired:
		return feed.Page{}, r.gone("the events after the position have expired")
	}
	p := feed.Page{Events: stored.Events, Exists: stored.Begun != 0 || stored.Created != 0}
	if at == 0 && stored.Expired > stored.Begun {
		r.position.Number = stored.Expired
		p.Events = slices.Insert(p.Events, 0, hawser.StreamEvent{Position: r.position, Type: hawser.StreamExpired})
	}
	if n := len(p.Events); n > 0 {
		r.position = p.Events[n-1].Position
		p.More = r.position.Number < stored.Last
		r.hub.delivered.Add(int64(n))
	}
	if !p.More {
		p.End = stored.End
	}
	p.Position, r.created, r.hasRead, r.isCaughtUp = r.position, stored.Created, true, !p.More
	return p, nil
}

func (r *Reader) gone(why string) error {
	return &hawser.Error{Code: hawser.CodeCompacted, Op: op, Key: r.agent.String(), Msg: why + "; read again without a position"}
}
