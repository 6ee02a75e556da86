// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package watch

import (
	"sync"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
)

const (
	// ringEvents is the number of events kept in memory, about 20 MiB.
	ringEvents = 1 << 16
	// maxSubscriptions limits the subscriptions on one node.
	maxSubscriptions = 20_000
	// maxBehind is the number of events that a subscriber may fall behind after it has caught up.
	maxBehind = 100_000
	// maxReading limits the subscribers that read the event log concurrently.
	maxReading = 4
)

// View is a snapshot of the event log. *fsm.View implements it.
type View interface {
	// Events returns about limit events after a revision. It never splits the events of one
	// revision.
	Events(after hawser.Revision, limit int) ([]hawser.Event, error)
	// EventBounds returns the newest trimmed revision, the newest revision, and the number of
	// stored events.
	EventBounds() (trimmed, newest hawser.Revision, count uint64)
	Info() fsm.Info
	Close() error
}

// Config configures a [Hub].
type Config struct {
	// View returns a current snapshot of the state machine. It is required.
	View func() (View, error)
	// Events, Subscriptions and Behind override the limits in tests. Zero means the default.
	Events, Subscriptions, Behind int
}

// Hub delivers applied events to subscribers. Create one with [New].
type Hub struct {
	cfg     Config
	done    chan struct{}
	reading chan struct{}

	mu     sync.Mutex
	closed bool
	ring   ring
	// head is the newest revision that the Hub has seen.
	head hawser.Revision
	// waiting maps each set of watched names to the list of subscriptions that wait for the next
	// event about those names. prefixes counts the waiting subscriptions that watch a name prefix.
	waiting  map[scope]*Subscription
	prefixes int
	open     int
}

// New returns a Hub that is loaded with the newest events. The state machine must not apply entries
// until New returns. Any error comes from the state machine.
func New(cfg Config) (*Hub, error) {
	for limit, standard := range map[*int]int{&cfg.Events: ringEvents, &cfg.Subscriptions: maxSubscriptions, &cfg.Behind: maxBehind} {
		if *limit == 0 {
			*limit = standard
		}
	}
	h := &Hub{
		cfg: cfg, done: make(chan struct{}), reading: make(chan struct{}, maxReading),
		ring: ring{limit: cfg.Events}, waiting: make(map[scope]*Subscription),
	}
	return h, h.load()
}

// load fills the ring with the newest events, so that subscribers need not all read the log after a
// restart.
func (h *Hub) load() error {
	view, err := h.cfg.View()
	if err != nil {
		return err
	}
	defer closeView(view)
	trimmed, newest, _ := view.EventBounds()
	from := trimmed
	if keep := hawser.Revision(h.ring.limit); newest > keep {
		from = max(from, newest-keep)
	}
	h.ring.floor, h.head = from, newest
	for after := from; ; {
		events, err := view.Events(after, maxScan)
		if err != nil || len(events) == 0 {
			return err
		}
		for _, e := range events {
			h.ring.add(e)
		}
		after = events[len(events)-1].Revision
	}
}

// OnApplied receives the entries that the state machine applied. It never waits for subscribers.
func (h *Hub) OnApplied(applied []fsm.Applied) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, a := range applied {
		for i := range a.Results {
			h.takeLocked(&a.Results[i])
		}
	}
}

func (h *Hub) takeLocked(res *fsm.Result) {
	next := h.head + 1
	if res.Txn != nil { // a transaction without a record begins at a revision without events
		next++
	}
	if res.Revision > next { // the state was replaced or imported
		h.restartLocked(res.Revision - 1)
	}
	h.head = max(h.head, res.Revision)
	for _, e := range res.Events {
		h.ring.add(e)
		scopes(e.Name, h.prefixes > 0, func(s scope) { h.wakeLocked(s, &e) })
	}
}

// Reset makes all subscribers reread the log. Call it after the state was replaced.
func (h *Hub) Reset() error {
	view, err := h.cfg.View()
	if err != nil {
		return err
	}
	_, newest, _ := view.EventBounds()
	closeView(view)
	h.mu.Lock()
	defer h.mu.Unlock()
	if newest > h.head {
		h.restartLocked(newest)
	}
	return nil
}

// restartLocked empties the buffer of recent events, records head as the newest revision, and wakes
// all subscriptions.
func (h *Hub) restartLocked(head hawser.Revision) {
	h.ring.clear(head)
	h.head = head
	for _, s := range h.waiting {
		for s != nil {
			next := s.next
			s.wakeLocked(0)
			s = next
		}
	}
}

// wakeLocked wakes the waiting subscriptions whose filters match e, among those that watch the
// given set of names.
func (h *Hub) wakeLocked(of scope, e *hawser.Event) {
	for s := h.waiting[of]; s != nil; {
		next := s.next
		if s.wants(e) {
			s.wakeLocked(e.Revision)
		}
		s = next
	}
}

// Close ends all subscriptions with hawser.ErrUnavailable. It may be called more than once.
func (h *Hub) Close() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.closed {
		h.closed = true
		close(h.done)
	}
}

var errClosed error = &hawser.Error{Code: hawser.CodeUnavailable, Op: "watch", Msg: "this node is stopping; resume the watch on another node"}

func tooMany(limit int) error {
	return hawser.Errorf(hawser.CodeOverloaded, "watch", "", "this node has reached its limit of %d open watches; close some or use another node", limit)
}

func closeView(v View) { _ = v.Close() }
