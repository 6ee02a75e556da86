// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package queue

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

const (
	// MaxListed is the max number of queues that [Index.Stats] returns.
	MaxListed = 2_000
	// maxCounted is the max number of agents with a wake time, and separately of limit keys, that
	// [Index.Stats] reads per queue.
	maxCounted = 100_000
)

// Stats describes the queues whose prefixes begin with the segments of prefix, at cluster time now.
// An empty namespace selects all queues. The result is sorted, and has at most [MaxListed] queues. x
// must be a view.
//
// Stats reads no sleeping agent. It counts at most 100,000 agents per queue whose wake times have
// come, and counts further such agents as sleeping.
func (x Index) Stats(namespace, prefix string, now time.Time) (queues []hawser.Queue, err error) {
	prefix = strings.TrimSuffix(prefix, "/")
	err = x.scanQueues(namespace, prefix, func(of ID, q *queueRecord) (bool, error) {
		described, err := x.describe(of, q, now.UnixNano())
		queues = append(queues, described)
		return len(queues) < MaxListed, err
	})
	if err != nil {
		return nil, err
	}
	lower, upper := []byte{table.PrefixServed}, []byte{table.PrefixServed + 1}
	if namespace != "" {
		lower = append(lower, namespace...)
		upper = append(slices.Clone(lower), 0)
	}
	err = x.Scan(lower, upper, func(key, value []byte) (bool, error) {
		row, err := table.Parse[servedRow](value)
		if err != nil {
			return false, damaged(key)
		}
		for _, s := range row.prefixes {
			if IsUnder(s.prefix, prefix) {
				Edit(&queues, ID{Namespace: string(key[1:]), Prefix: s.prefix}, func(q *hawser.Queue) { q.Served = true })
			}
		}
		return true, nil
	})
	return queues, err
}

// Edit calls edit with a queue in a sorted list. It inserts a missing queue, unless the list has
// [MaxListed] queues.
func Edit(queues *[]hawser.Queue, of ID, edit func(*hawser.Queue)) {
	i, ok := slices.BinarySearchFunc(*queues, of, func(q hawser.Queue, of ID) int {
		return cmp.Or(cmp.Compare(q.Namespace, of.Namespace), cmp.Compare(q.Prefix, of.Prefix), cmp.Compare(q.Topic, of.Topic))
	})
	if !ok {
		if len(*queues) >= MaxListed {
			return
		}
		*queues = slices.Insert(*queues, i, hawser.Queue{Namespace: of.Namespace, Prefix: of.Prefix, Topic: of.Topic})
	}
	edit(&(*queues)[i])
}

// scanQueues calls yield with the queues under a prefix, in order.
func (x Index) scanQueues(namespace, prefix string, yield func(ID, *queueRecord) (bool, error)) error {
	lower := keyOf(familyQueue)
	if namespace != "" {
		lower = append(keyOf(familyQueue, namespace), prefix...)
	}
	return x.Scan(lower, table.KeyAfter(lower), func(key, value []byte) (bool, error) {
		parts := strings.Split(string(key[2:]), "\x00")
		q, err := table.Parse[queueRecord](value)
		if err != nil || len(parts) != 4 {
			return false, damaged(key)
		}
		if !IsUnder(parts[1], prefix) {
			return true, nil
		}
		return yield(ID{parts[0], parts[1], parts[2]}, q)
	})
}

func (x Index) describe(of ID, q *queueRecord, now int64) (hawser.Queue, error) {
	out := hawser.Queue{Namespace: of.Namespace, Prefix: of.Prefix, Topic: of.Topic, Running: q.running, Sleeping: q.timers}
	woken, byLimit := uint64(0), map[string]uint64{}
	err := x.scanList(of.key(familyTimer), q.timerFront, now, func(s slot, value []byte) (bool, error) {
		var t timer
		if table.Decode(value, &t) != nil {
			return false, damaged(s.in(of.key(familyTimer)))
		}
		byLimit[t.limit]++
		woken++
		return woken < maxCounted, nil
	})
	if err != nil || q.ready+woken == 0 {
		return out, err
	}
	oldest := int64(never)
	if q.laned > 0 {
		if out.Limited, oldest, err = x.countLimited(of, byLimit, now); err != nil {
			return out, err
		}
	}
	out.Sleeping, out.Due = q.timers-woken, q.ready+woken-out.Limited
	first, err := x.first(of.key(familyTimeline), q.front, now)
	if first.time != never && out.Due > 0 {
		out.OldestWait = time.Duration(now - min(first.time, oldest))
	}
	return out, err
}

// countLimited counts the agents of a queue that are due but held back by a concurrency or rate
// limit. woken gives, for each limit key, the number of agents whose wake time has passed since
// they were indexed. oldest is the earliest time from which a limit allows the head of a lane.
func (x Index) countLimited(of ID, woken map[string]uint64, now int64) (limited uint64, oldest int64, err error) {
	h, err := x.holdOf(of.Namespace, of.Prefix)
	if err != nil {
		return 0, never, err
	}
	list, left, oldest := limitsOf(of.Namespace, of.Prefix), maxCounted, int64(never)
	byDigest := make(map[string]uint64, len(woken))
	for text, count := range woken {
		key := strings.TrimSuffix(text, ratedLane)
		byDigest[digest(key)+of.Topic+text[len(key):]] = count
	}
	err = x.Scan(list, table.KeyAfter(list), func(key, value []byte) (bool, error) {
		l, err := table.Parse[limit](value)
		if err != nil || len(key) == len(list) {
			return false, damaged(key)
		}
		l.hold = h
		for _, n := range l.lanes {
			switch at := l.allows(n.bounds); {
			case n.topic() != of.Topic:
			case at > now:
				limited += n.ready + byDigest[string(key[len(list):])+n.name]
			default:
				oldest = min(oldest, max(at, n.head.time))
			}
		}
		left--
		return left > 0, nil
	})
	return limited, oldest, err
}

// Backlog describes a queue that has a due agent.
type Backlog struct {
	ID
	// Oldest is the agent that has been due longest, and Since is the time from which it is due.
	Oldest hawser.AgentID
	Since  time.Time
	// IsBusy is set if an agent is claimed in this queue or in another queue with the same name
	// prefix. Under a prefix with a wake label, each worker serves only one topic, so only this
	// queue counts.
	IsBusy bool
}

// Overdue returns up to limit queues with an agent that has been due since the given time or longer.
// It reads at most 100,000 queues. x must be a view.
func (x Index) Overdue(since time.Time, limit int) (found []Backlog, err error) {
	isPrefixBusy, left := map[ID]bool{}, maxCounted
	err = x.scanQueues("", "", func(of ID, q *queueRecord) (bool, error) {
		if q.running > 0 {
			isPrefixBusy[ID{Namespace: of.Namespace, Prefix: of.Prefix}] = true
		}
		first, err := x.firstAllowed(of, q, since.UnixNano())
		if first.time != never && len(found) < limit {
			oldest := hawser.AgentID{Namespace: of.Namespace, Name: first.name}
			found = append(found, Backlog{ID: of, Oldest: oldest, Since: table.Unix(first.time), IsBusy: q.running > 0})
		}
		left--
		return left > 0, err
	})
	if err != nil {
		return nil, err
	}
	for i, b := range found {
		s, err := x.servedAbove(b.Oldest)
		if err != nil {
			return nil, err
		}
		if s == nil || s.prefix != b.Prefix || s.wakeLabel == "" {
			found[i].IsBusy = isPrefixBusy[ID{Namespace: b.Namespace, Prefix: b.Prefix}]
		}
	}
	return found, nil
}

// firstAllowed returns the first agent of a queue that is due by the time until. It skips up to
// [MaxClaims] agents that were put on the timeline before their hold was extended.
func (x Index) firstAllowed(of ID, q *queueRecord, until int64) (slot, error) {
	h, err := x.holdOf(of.Namespace, of.Prefix)
	if err != nil {
		return slot{time: never}, err
	}
	found, left := slot{time: never}, MaxClaims
	err = x.scanList(of.key(familyTimeline), q.front, until, func(s slot, _ []byte) (bool, error) {
		e, err := x.entry(hawser.AgentID{Namespace: of.Namespace, Name: s.name})
		if s.time = max(s.time, h.end(e.bounds)); s.time <= until {
			found = s
		}
		left--
		return found.time == never && left > 0, err
	})
	return found, err
}
