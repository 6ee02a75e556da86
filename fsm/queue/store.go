// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package queue

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/hawserdb/hawser/fsm/table"
)

// These constants are the second byte of each key in the index of due agents. The package comment
// describes the layout.
const (
	familyEntry    = 'a'
	familyBackfill = 'b'
	familyCrowd    = 'c'
	familyCohort   = 'd'
	familySender   = 'i'
	familyLimit    = 'k'
	familyLane     = 'l'
	familyCounters = 'm'
	familyQueue    = 'q'
	familyServer   = 's'
	familyTimeline = 't'
	familyVote     = 'v'
	familyUnused   = 'x'
	familyTimer    = 'z'
)

// ID identifies a queue.
type ID struct{ Namespace, Prefix, Topic string }

func (q ID) key(family byte) []byte { return keyOf(family, q.Namespace, q.Prefix, q.Topic) }

// keyOf returns a key in the index of due agents. The key has the byte family after its prefix, and
// then the parts, each followed by a zero byte.
func keyOf(family byte, parts ...string) []byte {
	key := append(make([]byte, 0, 96), table.PrefixDueIndex, family)
	for _, part := range parts {
		key = append(append(key, part...), 0)
	}
	return key
}

// slot is an agent's position in a list that is sorted by time and then by agent name.
type slot struct {
	time int64
	name string
}

func (s slot) isBefore(other slot) bool {
	return s.time < other.time || s.time == other.time && s.name < other.name
}

// lowerTo sets the list position s to other, if other comes before s.
func (s *slot) lowerTo(other slot) {
	if other.isBefore(*s) {
		*s = other
	}
}

// forget clears the name in s, a position at which scans of a queue begin, if it is the given
// agent's name. The name of a purged agent thus does not remain stored. Clearing it can only move
// the position earlier.
func (s *slot) forget(name string) {
	if s.name == name {
		s.name = ""
	}
}

// in returns the storage key of position s in a list of agents. The argument list is the key prefix
// of that list.
func (s slot) in(list []byte) []byte {
	return append(binary.BigEndian.AppendUint64(slices.Clip(list), uint64(s.time)), s.name...)
}

// scanList calls yield with each agent position in the list with the given key prefix. It begins at
// position from, and stops after the last position whose time is at most until.
func (x Index) scanList(list []byte, from slot, until int64, yield func(s slot, value []byte) (bool, error)) error {
	if from.time > until {
		return nil
	}
	return x.Scan(from.in(list), table.KeyAfter(slot{time: until}.in(list)), func(key, value []byte) (bool, error) {
		rest := key[len(list):]
		if len(rest) <= 8 {
			return false, damaged(key)
		}
		return yield(slot{int64(binary.BigEndian.Uint64(rest)), string(rest[8:])}, value)
	})
}

// first returns the earliest agent that [Index.scanList] would yield for the same arguments. If
// there is no such agent, the time in the result is the constant never.
func (x Index) first(list []byte, from slot, until int64) (slot, error) {
	found := slot{time: never}
	err := x.scanList(list, from, until, func(s slot, _ []byte) (bool, error) {
		found = s
		return false, nil
	})
	return found, err
}

// marker returns the placeholder value for a key that carries all its information in the key
// itself.
func marker() []byte { return []byte{table.StoredFormat} }

// load decodes the value at key into r, and reports whether the value exists.
func (x Index) load(key []byte, r table.Record) (bool, error) {
	value, err := x.Get(key)
	if err != nil || value == nil {
		return false, err
	}
	if table.Decode(value, r) != nil {
		return false, damaged(key)
	}
	return true, nil
}

func damaged(key []byte) error {
	return table.Damaged(fmt.Sprintf("index of due agents at key %q", key), table.ErrMalformed)
}

// queueRecord holds the numbers of a queue's agents in each state. It is stored while one of the
// numbers is not zero.
type queueRecord struct {
	// ready counts the unclaimed agents that were due when they were indexed, and timers counts the
	// other unclaimed agents, including the paused ones.
	// laned counts the agents of either kind that wait for a concurrency or
	// rate limit in a [lane]. running counts the claimed agents.
	ready, timers, laned, running uint64
	// front and timerFront are lower bounds on the first position in two lists of the queue: the
	// agents ordered by due time, and the agents that were indexed with a future due time. Scans
	// begin at these bounds, so that they skip the engine's tombstones of earlier keys.
	front, timerFront slot
	// cohorts is stored from [table.Level5] on.
	cohorts []cohort
	// crowd is stored from [table.Level10] on.
	crowd crowd
}

// Fields implements [table.Record].
func (q *queueRecord) Fields(f *table.Fields) {
	f.Format()
	f.Uint(&q.ready, &q.timers, &q.laned, &q.running)
	f.Int63(&q.front.time, &q.timerFront.time)
	f.String(&q.front.name, &q.timerFront.name)
	hasCrowd := func() bool { return q.crowd != crowd{} }
	if f.More(len(q.cohorts) > 0 || hasCrowd()) {
		for i := range table.Items(f, 3, &q.cohorts) {
			c := &q.cohorts[i]
			f.String(&c.definition)
			f.Uint(&c.size)
			f.Int63(&c.front)
		}
		if f.More(hasCrowd()) {
			q.crowd.Fields(f)
			f.Check(hasCrowd())
		}
		f.Check(len(q.cohorts) > 0 || hasCrowd())
	}
}

func (x Index) queue(id ID) (*queueRecord, error) {
	q := &queueRecord{front: slot{time: never}, timerFront: slot{time: never}}
	_, err := x.load(id.key(familyQueue), q)
	return q, err
}

func (x Index) putQueue(id ID, q *queueRecord) {
	if q.ready+q.timers+q.running == 0 {
		x.Drop(id.key(familyQueue))
		return
	}
	x.Put(id.key(familyQueue), table.Encode(nil, q))
}

// counters holds the cluster-wide counters of the index of due agents.
type counters struct {
	// backfills counts how many times a reindexing of existing agents has begun.
	backfills uint64
	// unusedFront speeds up the cleanup of concurrency and rate limits that no agent uses. Those
	// limits are listed by expiry time. None expires before unusedFront, so scans of the list begin
	// at that time.
	unusedFront int64
}

// Fields implements [table.Record].
func (c *counters) Fields(f *table.Fields) {
	f.Format()
	f.Uint(&c.backfills)
	f.Int63(&c.unusedFront)
}
