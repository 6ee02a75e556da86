// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"errors"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/watch"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/async"
)

const (
	// maxLeaderless is for how long a node may know no leader before the streams that it
	// serves end: an election takes less, and a node that is cut off tells nothing
	// new for as long as that lasts.
	maxLeaderless = 3 * time.Second
	// leaderCheckInterval is how often they look whether there is one.
	leaderCheckInterval = 2 * time.Second
)

// notifier wakes a stream that shows the current state of something.
type notifier struct {
	// sub tells of changes by events.
	sub *watch.Subscription
	// pollInterval is how often the state is looked at without one.
	pollInterval time.Duration
	// txn is the only transaction whose events count, "" for all that come; event is
	// the newest of them.
	txn   string
	event hawser.Event
	// busy is set while the beginning of a transaction changes nothing: others wait for
	// their turn.
	busy bool

	contact leaderCheck
}

// await waits until something may have changed since a moment of the machine. It
// returns the node and a view of its machine, which an import may have put in
// another one's place; the caller closes the view.
func (s *Service) await(ctx context.Context, n *notifier, since fsm.Info) (*Backend, *fsm.View, error) {
	for due := time.Now().Add(n.pollInterval); ; {
		notified, err := n.next(ctx, min(n.pollInterval, leaderCheckInterval))
		if err != nil {
			return nil, nil, err
		}
		b, err := s.open()
		if err == nil {
			err = n.contact.check(b)
		}
		if err != nil {
			return nil, nil, err
		}
		now := b.Machine.Info()
		changed := now.Revision != since.Revision || now.Generation != since.Generation
		if notified || changed && !time.Now().Before(due) {
			return s.currentView()
		}
	}
}

// currentView returns the node and a view of its machine, which the caller closes.
func (s *Service) currentView() (*Backend, *fsm.View, error) {
	b, err := s.open()
	if err != nil {
		return nil, nil, err
	}
	view, err := b.Machine.View()
	return b, view, err
}

// next waits for an event for a while, and reports whether there may have been
// one.
func (n *notifier) next(ctx context.Context, timeout time.Duration) (notified bool, err error) {
	events, _, err := waitEvents(ctx, n.sub, timeout)
	if errors.Is(err, hawser.ErrCompacted) { // the state tells it all
		return async.Sleep(ctx, timeout), context.Cause(ctx)
	}
	for _, e := range events {
		if (n.txn == "" || e.Txn == n.txn) && (!n.busy || e.Kind != hawser.EventTxnBegun) {
			notified, n.event = true, e
		}
	}
	return notified, err
}

// leaderCheck watches over the node of a stream.
type leaderCheck struct{ lost time.Time }

// check returns an error once the node has known no leader for too long.
func (c *leaderCheck) check(b *Backend) error {
	switch {
	case b.Leader().ID != "":
		c.lost = time.Time{}
	case c.lost.IsZero():
		c.lost = time.Now()
	case time.Since(c.lost) > maxLeaderless:
		return &hawser.Error{Code: hawser.CodeUnavailable, Msg: "this node knows no leader and tells nothing new; go on at another one"}
	}
	return nil
}
