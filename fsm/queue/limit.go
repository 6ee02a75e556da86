// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package queue

import (
	"crypto/sha256"
	"slices"
	"strings"

	"github.com/hawserdb/hawser/fsm/table"
)

// These limits are part of [table.Level4] and must not change.
const (
	// maxLanes is the max number of topics for which one limit key keeps a separate list of waiting
	// agents; see [lane].
	maxLanes = 64
	// sweepSize is the max number of unused limit records that are removed each time another limit
	// becomes unused.
	sweepSize = 2
)

// ratedLane follows the topic in the name of a lane whose agents have a rate, from [table.Level5] on.
// Agents that need only a slot thus do not wait behind agents that wait for the rate. No topic contains
// this character.
const ratedLane = "\x01"

// limit is the stored state of one concurrency or rate limit. All agents of a prefix with the same
// [hawser.LabelLimit], the limit key, share it.
type limit struct {
	// namespace, prefix and key identify the limit. They are not stored in the record's value;
	// see [limitKey].
	namespace, prefix, key string
	// hold is the effect of a restore on the limit. It is not stored either.
	hold hold
	// running counts the claimed agents that have this limit key.
	running uint64
	// next is the time by which the intervals of all starts have ended, each at the rate of its time.
	next int64
	// started is the time of the last start under a rate. It is stored from [table.Level5] on, and then
	// determines the next start, so that a changed rate applies at once.
	started int64
	lanes   []lane
}

// lane is the waiting list of one topic under one concurrency or rate limit. It describes the
// unclaimed agents of that topic that have the limit.
type lane struct {
	// name is the topic, which [ratedLane] may follow.
	name string
	// ready counts the agents in this waiting list that were already due when they were added to
	// the index of due agents.
	ready uint64
	// head is the agent with the earliest due time in this waiting list. bounds holds that agent's
	// concurrency and rate limits.
	head slot
	bounds
	// listed is the due time with which the first agent of this waiting list is entered in the list
	// of its queue, where claims can find it. It is the constant never if the agent is not entered
	// there.
	listed int64
	// turn is about the time of the last grant from this lane, from [table.Level5] on. The lane is not
	// listed earlier, so that lanes take turns. From [table.Level6] on, a released agent can raise it.
	turn int64
}

func (n *lane) topic() string { return strings.TrimSuffix(n.name, ratedLane) }

// laneName returns the name of the lane in which an unclaimed agent waits.
func (p *placement) laneName() string {
	if p.definition != "" && p.interval != 0 {
		return p.topic + ratedLane
	}
	return p.topic
}

// Fields implements [table.Record].
func (l *limit) Fields(f *table.Fields) {
	f.Format()
	f.Uint(&l.running)
	f.Int63(&l.next)
	for i := range table.Items(f, 7, &l.lanes) {
		n := &l.lanes[i]
		f.String(&n.name, &n.head.name)
		f.Uint(&n.ready)
		f.Int63(&n.head.time, &n.listed)
		n.Fields(f)
	}
	hasLevel5 := func() bool {
		return l.started != 0 || slices.ContainsFunc(l.lanes, func(n lane) bool { return n.turn != 0 })
	}
	if f.More(hasLevel5()) {
		f.Int63(&l.started)
		for i := range l.lanes {
			f.Int63(&l.lanes[i].turn)
		}
		f.Check(hasLevel5())
	}
}

func (l *limit) isUnused() bool { return l.running == 0 && len(l.lanes) == 0 }

func (l *limit) laneOf(name string) int {
	return slices.IndexFunc(l.lanes, func(n lane) bool { return n.name == name })
}

func (l *limit) laneKey(name string) []byte {
	return keyOf(familyLane, l.namespace, l.prefix, l.key, name)
}

// allows returns the earliest time at which an agent with the concurrency and rate in b may be
// claimed. It returns the constant never while the maximum number of agents with this limit key are
// claimed.
func (l *limit) allows(b bounds) int64 {
	switch {
	case b.concurrency != 0 && l.running >= b.concurrency:
		return never
	case b.interval != 0 && l.started != 0:
		return max(l.started+b.interval, l.hold.end(b))
	case b.interval != 0:
		return max(l.next, l.hold.end(b))
	}
	return l.hold.end(b)
}

// start records a start at the given time, if b has a rate.
func (x Index) start(l *limit, at int64, b bounds) {
	if b.interval == 0 {
		return
	}
	if l.next = max(l.next, at+b.interval); x.State.Level >= table.Level5 {
		l.started = max(l.started, at)
	}
}

// limitKey returns the storage key of a limit's record. A rate outlasts the agents that used it, so
// the key contains only digests of the prefix and the limit key. Both may name a tenant
// whose agents were purged.
func limitKey(namespace, prefix, key string) []byte {
	return append(limitsOf(namespace, prefix), digest(key)...)
}

// limitsOf returns the common beginning of the storage keys of all limits of a prefix.
func limitsOf(namespace, prefix string) []byte {
	return append(keyOf(familyLimit, namespace), digest(prefix)...)
}

// digest returns the first 16 bytes of the SHA-256 of text.
func digest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return string(sum[:16])
}

func (x Index) limit(namespace string, e *entry) (*limit, error) {
	h, err := x.holdOf(namespace, e.prefix)
	if err != nil {
		return nil, err
	}
	l := &limit{namespace: namespace, prefix: e.prefix, key: e.limit, hold: h}
	_, err = x.load(limitKey(namespace, e.prefix, e.limit), l)
	return l, err
}

// editLimit loads the record of the concurrency or rate limit that applies to index entry e, calls
// edit with it, and stores it. For each topic, it also reschedules the first agent that waits for
// the limit, to the time at which the limit allows claiming that agent.
func (x Index) editLimit(namespace string, e *entry, edit func(*limit) error) error {
	l, err := x.limit(namespace, e)
	if err != nil {
		return err
	}
	if err := edit(l); err != nil {
		return err
	}
	for i := range l.lanes {
		if err := x.relist(l, &l.lanes[i]); err != nil {
			return err
		}
	}
	key := limitKey(namespace, e.prefix, e.limit)
	if l.isUnused() && l.next <= x.State.Time {
		x.Drop(key)
		return nil
	}
	x.Put(key, table.Encode(nil, l))
	if !l.isUnused() {
		return nil
	}
	x.PutListed(slot{l.next, string(key[2:])}.in(keyOf(familyUnused)), marker())
	return x.sweepUnused()
}

// relist updates the time at which the first agent of waiting list n is due in its queue. The new
// time is when the concurrency or rate limit l allows the agent to be claimed.
func (x Index) relist(l *limit, n *lane) error {
	at := max(n.head.time, n.turn, l.allows(n.bounds))
	if at == n.listed {
		return nil
	}
	if x.unlist(l, n); at == never {
		return nil
	}
	of := ID{l.namespace, l.prefix, n.topic()}
	q, err := x.queue(of)
	if err != nil {
		return err
	}
	n.listed = at
	x.list(of, q, slot{at, n.head.name})
	x.putQueue(of, q)
	return nil
}

// unlist removes the first agent of the waiting list n from its queue's list of agents by due time,
// so that the agent cannot be claimed.
func (x Index) unlist(l *limit, n *lane) {
	if n.listed != never {
		x.Drop(slot{n.listed, n.head.name}.in(ID{l.namespace, l.prefix, n.topic()}.key(familyTimeline)))
		n.listed = never
	}
}

// join records that an agent uses limit l. A claimed agent counts toward the limit's concurrency
// and rate. An unclaimed agent is added to the waiting list (lane) of its topic if possible, and
// join then sets e.isLaned.
func (x Index) join(l *limit, e *entry, s slot, granted int64) {
	if e.isRunning {
		if l.running++; granted != 0 {
			x.start(l, granted, e.bounds)
		}
		return
	}
	i := l.laneOf(e.laneName())
	if i < 0 {
		if len(l.lanes) == maxLanes {
			return
		}
		i, l.lanes = len(l.lanes), append(l.lanes, lane{name: e.laneName(), head: slot{time: never}, listed: never})
	}
	n := &l.lanes[i]
	if e.isLaned = true; !e.isTimer {
		n.ready++
	}
	x.PutListed(s.in(l.laneKey(e.laneName())), table.Encode(nil, &e.bounds))
	n.turn = max(n.turn, e.granted)
	if s.isBefore(n.head) {
		x.unlist(l, n)
		n.turn = max(n.turn, min(n.head.time, e.released)) // a lane that already has a due agent keeps its place
		n.head, n.bounds = s, e.bounds
	}
}

// turn returns the earliest turn that a grant can give to a [lane] now. It is never 0.
func (x Index) turn() int64 { return max(x.State.Time-MaxClaims, 1) }

// leave records that an agent no longer counts toward the concurrency or rate limit l. The agent
// must be claimed, or be in one of the limit's waiting lists (lanes).
func (x Index) leave(l *limit, e *entry, s slot) error {
	if e.isRunning {
		l.running--
		return nil
	}
	list, i := l.laneKey(e.laneName()), l.laneOf(e.laneName())
	if i < 0 {
		return damaged(list)
	}
	n := &l.lanes[i]
	if x.Drop(s.in(list)); !e.isTimer {
		n.ready--
	}
	if x.isGranting && x.State.Level >= table.Level5 {
		// The grants of one command have the same time. Each adds a nanosecond, so that they take turns too.
		n.turn = min(max(n.turn+1, x.turn()), x.State.Time)
	}
	if n.head != s {
		return nil
	}
	x.unlist(l, n)
	n.head, n.bounds = slot{time: never}, bounds{}
	err := x.scanList(list, s, never, func(next slot, value []byte) (bool, error) {
		if n.head = next; table.Decode(value, &n.bounds) != nil {
			return false, damaged(next.in(list))
		}
		return false, nil
	})
	if n.head.time == never {
		l.lanes = slices.Delete(l.lanes, i, i+1)
	}
	return err
}

// sweepUnused removes a few limit records that no agent uses. Such a record is kept only until the
// interval of its rate limit has ended.
func (x Index) sweepUnused() error {
	var c counters
	if _, err := x.load(keyOf(familyCounters), &c); err != nil {
		return err
	}
	list := keyOf(familyUnused)
	var ended []slot
	err := x.scanList(list, slot{time: c.unusedFront}, x.State.Time, func(s slot, _ []byte) (bool, error) {
		ended = append(ended, s)
		return len(ended) < sweepSize, nil
	})
	if err != nil || len(ended) == 0 {
		return err
	}
	for _, s := range ended {
		var l limit
		key := append(keyOf(familyLimit), s.name...)
		found, err := x.load(key, &l)
		if err != nil {
			return err
		}
		if found && l.isUnused() && l.next <= x.State.Time {
			x.Drop(key)
		}
		x.Drop(s.in(list))
		c.unusedFront = s.time
	}
	x.Put(keyOf(familyCounters), table.Encode(nil, &c))
	return nil
}
