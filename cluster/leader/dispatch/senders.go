// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package dispatch

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/inbox"
	"github.com/hawserdb/hawser/fsm/queue"
	"github.com/hawserdb/hawser/internal/async"
)

const (
	// reservationTimeout is the time after which the woken senders of an inbox lose their room, if none of
	// them has ended its step. They may have no worker, or may wait for a sender that is still asleep.
	reservationTimeout = 10 * time.Second
	// minWakePause is the min time between two searches for senders to wake.
	minWakePause = 10 * time.Millisecond
	// wakePauseFactor is the min ratio of that time to the duration of a search.
	wakePauseFactor = 9
)

// awaitedInbox is the leader's memory of an inbox for which agents wait. If it is lost, the next leader wakes
// more senders than fit.
type awaitedInbox struct {
	// woken holds the senders for which room is reserved.
	woken []wokenSender
	// activeAt is when a sender was last woken or has ended its step.
	activeAt time.Time
	// tooSmall is an amount of room that is enough for none of the waiting senders.
	tooSmall inbox.Space
}

// wokenSender is a sender that has yet to repeat its step.
type wokenSender struct {
	queue.Sender
	// version is the number of the version on which the step builds.
	version uint64
}

// runSenders wakes the agents that wait for inboxes, until ctx ends.
func (t *term) runSenders(ctx context.Context) {
	inboxes := map[hawser.AgentID]*awaitedInbox{}
	for ctx.Err() == nil {
		began := time.Now()
		wake, err := t.chooseSenders(inboxes)
		pause := max(wakePauseFactor*time.Since(began), minWakePause)
		for agents := range slices.Chunk(wake, queue.MaxWoken) {
			if err == nil {
				_, err = t.Submit(ctx, &queue.WakeSenders{Agents: agents})
			}
		}
		if err != nil {
			t.Logger.DebugContext(ctx, "failed to wake the senders of an inbox; retrying", "error", err)
			clear(inboxes)
			async.Sleep(ctx, retryPause)
			continue
		}
		async.Sleep(ctx, pause)
		t.awaitChange(ctx, len(inboxes) > 0)
	}
}

// awaitChange waits until a sender may have to be woken.
func (t *term) awaitChange(ctx context.Context, hasSenders bool) {
	var applied <-chan struct{}
	var timeout <-chan time.Time
	if hasSenders {
		applied, timeout = t.applied, time.After(reservationTimeout/2)
	}
	select {
	case <-t.newSenders:
	case <-applied:
	case <-timeout:
	case <-ctx.Done():
	}
}

// chooseSenders returns the agents to wake, and updates inboxes as if they were woken.
func (t *term) chooseSenders(inboxes map[hawser.AgentID]*awaitedInbox) (wake []hawser.AgentID, err error) {
	hasNewSenders := t.hasNewSenders.Swap(false)
	v, err := t.View()
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, v.Close()) }()
	x := queue.Index{Tx: v.Tx()}
	recipients, err := x.AwaitedInboxes()
	if err != nil {
		return nil, err
	}
	known := maps.Clone(inboxes)
	clear(inboxes)
	for _, id := range recipients {
		box := cmp.Or(known[id], &awaitedInbox{})
		inboxes[id] = box
		if hasNewSenders {
			box.tooSmall = inbox.Space{}
		}
		senders, err := box.choose(x, id, t.Now())
		if err != nil {
			return nil, err
		}
		wake = append(wake, senders...)
	}
	return wake, nil
}

// choose returns the senders whose messages fit into the room that is not reserved, and reserves it for them.
func (b *awaitedInbox) choose(x queue.Index, recipient hawser.AgentID, now time.Time) (wake []hawser.AgentID, err error) {
	room, err := inbox.Inboxes{Tx: x.Tx}.Free(recipient)
	if err != nil {
		return nil, err
	}
	if err := b.endReservations(x, now); err != nil {
		return nil, err
	}
	for _, s := range b.woken {
		room = room.Minus(s.Need)
	}
	if b.tooSmall.Holds(room) {
		return nil, nil
	}
	senders, err := x.SendersWithin(recipient, room)
	if err != nil {
		return nil, err
	}
	if len(senders) == 0 {
		b.tooSmall = room
	}
	for _, s := range senders {
		a, err := x.Agent(s.ID)
		if err != nil {
			return nil, err
		}
		b.woken = append(b.woken, wokenSender{s, a.Live})
		b.activeAt = time.Now()
		wake = append(wake, s.ID)
	}
	return wake, nil
}

// endReservations forgets the woken senders whose steps have ended in any way, or all after reservationTimeout.
func (b *awaitedInbox) endReservations(x queue.Index, now time.Time) error {
	var pending []wokenSender
	for _, s := range b.woken {
		a, err := x.Agent(s.ID)
		if err != nil {
			return err
		}
		isDue, err := x.HasStepDue(s.ID, now)
		if err != nil {
			return err
		}
		if isDue && a.Live == s.version {
			pending = append(pending, s)
		} else {
			b.activeAt = time.Now()
		}
	}
	b.woken = pending
	if time.Since(b.activeAt) >= reservationTimeout {
		b.woken = nil
	}
	return nil
}
