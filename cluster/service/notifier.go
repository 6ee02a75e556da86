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
	// maxLeaderless is the time without a known leader after which a node ends its streams. An
	// election takes less, and a partitioned node has no updates to deliver.
	maxLeaderless = 3 * time.Second
	// leaderCheckInterval is the interval at which streams check for a leader.
	leaderCheckInterval = 2 * time.Second
)

// notifier wakes a stream when the state that it reports may have changed.
type notifier struct {
	// sub delivers the events that indicate a change of the watched state.
	sub *watch.Subscription
	// pollInterval is the interval for rereading the state when no event arrives.
	pollInterval time.Duration
	// txn restricts the watched events to one transaction, unless txn is "". The field event holds
	// the newest matching event.
	txn   string
	event hawser.Event
	// busy is set while the participant is working on a transaction. Newly begun transactions queue
	// behind it, so their events are ignored.
	busy bool

	contact leaderCheck
}

// await waits until the state may have changed after since. It returns the backend and a new view
// of its state machine, which an import may have replaced. The caller must close the view.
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

// currentView returns the backend and a view of its state machine. The caller must close the view.
func (s *Service) currentView() (*Backend, *fsm.View, error) {
	b, err := s.open()
	if err != nil {
		return nil, nil, err
	}
	view, err := b.Machine.View()
	return b, view, err
}

// next waits up to timeout for an event, and reports whether one may have occurred.
func (n *notifier) next(ctx context.Context, timeout time.Duration) (notified bool, err error) {
	events, _, err := waitEvents(ctx, n.sub, timeout)
	if errors.Is(err, hawser.ErrCompacted) { // missed events do not matter: the caller rereads the state
		return async.Sleep(ctx, timeout), context.Cause(ctx)
	}
	for _, e := range events {
		if (n.txn == "" || e.Txn == n.txn) && (!n.busy || e.Kind != hawser.EventTxnBegun) {
			notified, n.event = true, e
		}
	}
	return notified, err
}

// leaderCheck tracks how long a stream's node has had no leader.
type leaderCheck struct{ lost time.Time }

// check returns an error once the node has had no leader for maxLeaderless.
func (c *leaderCheck) check(b *Backend) error {
	switch {
	case b.Leader().ID != "":
		c.lost = time.Time{}
	case c.lost.IsZero():
		c.lost = time.Now()
	case time.Since(c.lost) > maxLeaderless:
		return &hawser.Error{Code: hawser.CodeUnavailable, Reason: hawser.ReasonNoLeader, Msg: "this node has no leader and cannot deliver updates; continue on another node"}
	}
	return nil
}
