// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package watch

import (
	"context"

	"github.com/hawserdb/hawser"
)

const (
	// maxBatch is the approximate maximum number of events that Next returns at once.
	maxBatch = 256
	// maxScan is the approximate maximum number of events examined in one step.
	maxScan = 1024
)

// Subscription is a position in the event stream. It is not safe for concurrent use.
type Subscription struct {
	hub *Hub
	matcher

	// wake has capacity 1. A pending value means that there may be new events.
	wake chan struct{}

	// The remaining fields are guarded by the hub's mutex.

	// at is the revision up to which all matching events were delivered.
	at hawser.Revision
	// found is the revision of the first matching event that has not been delivered, or 0 if that
	// revision is unknown.
	found hawser.Revision
	// seen is the total number of events that the hub's ring buffer had received when it reached
	// the subscription's position. It measures how far the subscriber is behind, and is valid only
	// while the field live is set.
	seen uint64
	live bool
	// listed is set while the subscription has delivered all events and is in the list of
	// subscriptions that wait for the next event. The fields previous and next link that list.
	listed         bool
	previous, next *Subscription
	closed         bool
}

// Subscribe opens a subscription to the events after a revision, which the node need not have
// reached yet. The caller must close it. Subscribe fails with hawser.ErrOverloaded if too many are
// open, and with hawser.ErrUnavailable after [Hub.Close].
func (h *Hub) Subscribe(f Filter, after hawser.Revision) (*Subscription, error) {
	s := &Subscription{hub: h, matcher: newMatcher(f), wake: make(chan struct{}, 1), at: after}
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case h.closed:
		return nil, errClosed
	case h.open >= h.cfg.Subscriptions:
		return nil, tooMany(h.cfg.Subscriptions)
	}
	h.open++
	return s, nil
}

// Close ends the subscription. It may be called more than once.
func (s *Subscription) Close() {
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	if s.closed {
		return
	}
	s.closed = true
	s.hub.open--
	s.unlistLocked()
}

// Next waits for matching events, and returns them with the revision up to which delivery is
// complete. It never splits the events of one revision. If ctx is done first, it returns no events,
// the revision reached, and ctx.Err(). Any other error ends the subscription:
// *hawser.CompactedError, hawser.ErrOverloaded if the subscriber is too slow, hawser.ErrUnavailable
// if the hub is closed, or an error from the state machine.
func (s *Subscription) Next(ctx context.Context) (events []hawser.Event, upTo hawser.Revision, err error) {
	for {
		events, step, err := s.poll()
		if err == nil && step == readLog {
			events, err = s.read(ctx)
		}
		if err != nil || len(events) > 0 {
			return events, s.UpTo(), err
		}
		if step == wait {
			select {
			case <-s.wake:
			case <-ctx.Done():
			case <-s.hub.done:
			}
		}
		if err := ctx.Err(); err != nil {
			return nil, s.UpTo(), err
		}
	}
}

// UpTo returns the revision up to which all matching events were returned.
func (s *Subscription) UpTo() hawser.Revision {
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	if s.listed {
		s.at = max(s.at, s.hub.head)
	}
	return s.at
}

// step is the action that Next takes after it has checked the in-memory buffer of recent events.
type step uint8

const (
	again step = iota
	wait
	readLog
)

// poll returns the matching events in the next part of the buffer of recent events.
func (s *Subscription) poll() ([]hawser.Event, step, error) {
	h := s.hub
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case h.closed:
		return nil, wait, errClosed
	case s.listed:
		return nil, wait, nil
	}
	if from := max(s.at, s.found-min(s.found, 1)); from >= h.ring.floor {
		events, step := s.scanLocked(from)
		return events, step, nil
	}
	if behind := h.ring.added - s.seen; s.live && behind > uint64(h.cfg.Behind) {
		return nil, readLog, hawser.Errorf(hawser.CodeOverloaded, "watch", "", "the watcher is too slow: %d events behind, at most %d are allowed; resume from the last cursor", behind, h.cfg.Behind)
	}
	s.live, s.found = false, 0
	return nil, readLog, nil
}

// scanLocked returns the matching events after the revision from. If it reaches the newest buffered
// event, it registers s to be woken by the next matching event.
func (s *Subscription) scanLocked(from hawser.Revision) (events []hawser.Event, next step) {
	r := &s.hub.ring
	i := r.after(from)
	for begin := i; i < r.len(); i++ {
		e := r.at(i)
		if (i-begin >= maxScan || len(events) >= maxBatch) && e.Revision > s.at {
			s.live, s.seen, s.found = true, r.added-uint64(r.len()-i), 0
			return events, again
		}
		s.at = e.Revision
		if s.matches(e) {
			events = append(events, *e)
		}
	}
	s.at = max(s.at, s.hub.head)
	s.live, s.seen, s.found = true, r.added, 0
	s.listLocked()
	return events, wait
}

// read returns the matching events in the next batch of the event log.
func (s *Subscription) read(ctx context.Context) ([]hawser.Event, error) {
	select {
	case s.hub.reading <- struct{}{}:
		defer func() { <-s.hub.reading }()
	case <-s.hub.done:
		return nil, errClosed
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	view, err := s.hub.cfg.View()
	if err != nil {
		return nil, err
	}
	defer closeView(view)
	at := s.UpTo()
	trimmed, newest, _ := view.EventBounds()
	if at < trimmed {
		return nil, &hawser.CompactedError{Oldest: hawser.Cursor{Generation: view.Info().Generation, Revision: trimmed}}
	}
	events, err := view.Events(at, maxScan)
	if err != nil {
		return nil, err
	}
	if len(events) < maxScan {
		at = max(at, newest)
	} else {
		at = events[len(events)-1].Revision
	}
	s.hub.mu.Lock()
	s.at = at
	s.hub.mu.Unlock()
	return s.filter(events), nil
}

// wakeLocked removes s from the list of waiting subscriptions, and signals it to check the buffer
// of recent events.
func (s *Subscription) wakeLocked(found hawser.Revision) {
	if found > 0 {
		s.at = max(s.at, found-1)
	}
	s.found = found
	s.seen = s.hub.ring.added - 1
	s.unlistLocked()
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

func (s *Subscription) listLocked() {
	h := s.hub
	if s.listed || s.closed {
		return
	}
	s.listed, s.previous, s.next = true, nil, h.waiting[s.scope]
	if s.next != nil {
		s.next.previous = s
	}
	h.waiting[s.scope] = s
	if s.scope.breadth == onePrefix {
		h.prefixes++
	}
}

func (s *Subscription) unlistLocked() {
	h := s.hub
	if !s.listed {
		return
	}
	switch {
	case s.previous != nil:
		s.previous.next = s.next
	case s.next != nil:
		h.waiting[s.scope] = s.next
	default:
		delete(h.waiting, s.scope)
	}
	if s.next != nil {
		s.next.previous = s.previous
	}
	s.listed, s.previous, s.next = false, nil, nil
	if s.scope.breadth == onePrefix {
		h.prefixes--
	}
}
