// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package lease

import (
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/claim"
)

// table holds one leader's view of the leases during one term. Its times come from a clock that
// excludes pauses of the process. It is not safe for concurrent use.
type table struct {
	term   uint64
	leases map[hawser.LeaseID]*lease
	// endings holds the revoked claims and locks whose holders have not acknowledged the
	// revocation.
	endings map[holdKey]*revokedHold
	wheel   wheel
	hints   hints

	// loaded is closed once the table contains the leases that were open before this leader's term.
	// loading is set once the table has started to load those leases.
	loaded  chan struct{}
	loading bool
	// gone records the leases that ended while the lease table was still loading. settled does the
	// same for revoked claims and locks. Both maps are nil once the table is loaded.
	gone    map[hawser.LeaseID]struct{}
	settled map[holdKey]struct{}
}

// lease is a lease that is open, or has not finished ending.
type lease struct {
	id hawser.LeaseID
	// owner is the identity that opened the lease, or empty.
	owner string
	ttl   time.Duration
	state leaseState
	timer timer
	// outcome is closed once the leader knows whether a lease that it is trying to end has ended.
	// It is nil while no caller waits for that result.
	outcome chan struct{}
	// ended lists the revoked claims and locks of this lease, which are also in table.endings.
	ended []*revokedHold
}

type leaseState uint8

const (
	// open means that the lease can be renewed.
	open leaseState = iota
	// closing means that the deadline has passed, and the lease's end is being proposed.
	closing
	// remaining means that the lease has ended, but the leader has not yet released all of the
	// lease's claims and locks.
	remaining
)

type holdKey struct {
	resource hawser.Resource
	lease    hawser.LeaseID
}

// revokedHold is a claim or lock that someone other than its holder has revoked.
type revokedHold struct {
	holdKey

	token  uint64
	reason string
	timer  timer
}

// newTable returns the empty table of a term.
func newTable(term uint64) *table {
	return &table{
		term: term, leases: make(map[hawser.LeaseID]*lease), endings: make(map[holdKey]*revokedHold), hints: newHints(),
		loaded: make(chan struct{}), gone: make(map[hawser.LeaseID]struct{}), settled: make(map[holdKey]struct{}),
	}
}

func (t *table) isLoaded() bool { return t.gone == nil }

// open records that a log entry opened a lease. A lease that is already open keeps its deadline.
func (t *table) open(id hawser.LeaseID, owner string, ttl, now time.Duration) {
	if l := t.leases[id]; l != nil && l.state != remaining {
		return
	}
	t.drop(id)
	delete(t.gone, id)
	l := &lease{id: id, owner: owner, ttl: ttl, timer: timer{due: now + ttl}}
	l.timer.lease = l
	t.leases[id] = l
	t.wheel.add(&l.timer)
}

// end records that a log entry ended a lease. more means that some of the lease's claims and locks
// are not released yet.
func (t *table) end(id hawser.LeaseID, more bool, now time.Duration) {
	t.drop(id)
	if !t.isLoaded() {
		t.gone[id] = struct{}{}
	}
	if more {
		l := &lease{id: id, state: remaining, timer: timer{due: now}}
		l.timer.lease = l
		t.leases[id] = l
		t.wheel.add(&l.timer)
	}
}

// drop removes a lease, its revoked claims and locks, and the recorded version numbers of the
// agents that its holder has cached.
func (t *table) drop(id hawser.LeaseID) {
	l := t.leases[id]
	if l == nil {
		return
	}
	delete(t.leases, id)
	l.timer.dropped = true
	if l.outcome != nil {
		close(l.outcome)
	}
	for _, e := range l.ended {
		e.timer.dropped = true
		delete(t.endings, e.holdKey)
	}
	t.hints.forgetLease(id)
}

// find returns a lease, or nil if it is unknown or isOwn rejects its owner.
func (t *table) find(id hawser.LeaseID, isOwn func(owner string) bool) *lease {
	if l := t.leases[id]; l != nil && isOwn(l.owner) {
		return l
	}
	return nil
}

// renew extends the deadline of an open lease.
func (l *lease) renew(now time.Duration) {
	if l.state == open {
		l.timer.due = now + l.ttl
	}
}

// endHold records that another caller has revoked a claim or lock. The next holder gets the
// resource once the old holder's current deadline has passed. That is safe, because no renewal
// before the revocation promised the old holder a later deadline. If the leases are still being
// loaded and the old holder is not known yet, the load records the revocation.
func (t *table) endHold(key holdKey, token uint64, reason string) {
	if l := t.leases[key.lease]; l != nil {
		t.addEnding(l, key, token, reason, l.timer.due)
	}
	delete(t.settled, key)
}

func (t *table) addEnding(l *lease, key holdKey, token uint64, reason string, due time.Duration) {
	t.settle(key)
	e := &revokedHold{holdKey: key, token: token, reason: reason, timer: timer{due: due}}
	e.timer.ending = e
	t.endings[key] = e
	l.ended = append(l.ended, e)
	t.wheel.add(&e.timer)
}

// settle stops tracking a revoked claim or lock, because the leader no longer needs to wait for its
// old holder.
func (t *table) settle(key holdKey) {
	if !t.isLoaded() {
		t.settled[key] = struct{}{}
	}
	e := t.endings[key]
	if e == nil {
		return
	}
	delete(t.endings, key)
	e.timer.dropped = true
	if l := t.leases[key.lease]; l != nil {
		for i, other := range l.ended {
			if other == e {
				l.ended = append(l.ended[:i], l.ended[i+1:]...)
				break
			}
		}
	}
}

// succeeded records that the leader has stopped waiting for the old holder of a revoked claim or
// lock.
func (t *table) succeeded(resource hawser.Resource, token uint64) {
	for key, e := range t.endings {
		if key.resource == resource && e.token == token {
			t.settle(key)
			return
		}
	}
}

// addExisting adds a lease that existed before the term.
func (t *table) addExisting(info claim.LeaseInfo, now time.Duration) {
	if info.Ended {
		l := &lease{id: info.ID, state: remaining, timer: timer{due: now}}
		l.timer.lease = l
		t.leases[info.ID] = l
		t.wheel.add(&l.timer)
		return
	}
	t.open(info.ID, info.Owner, info.TTL, now)
}

// load adds the revoked claims and locks that the state machine has stored, and marks the lease
// table as loaded.
func (t *table) load(ended []claim.EndedHold, now time.Duration) {
	for _, h := range ended {
		key := holdKey{h.Resource, h.Lease}
		_, settled := t.settled[key]
		if l := t.leases[h.Lease]; l != nil && !settled && t.endings[key] == nil {
			t.addEnding(l, key, h.Token, h.Reason, now+l.ttl)
		}
	}
	t.gone, t.settled = nil, nil
	close(t.loaded)
}

// job is a pending proposal, either to end a lease or to stop waiting for the old holder of a
// revoked claim or lock.
type job struct {
	term   uint64
	lease  *lease
	ending *revokedHold
}

// due marks the leases whose deadlines have passed as closing. For each expired timer, it appends
// to jobs the proposal that the leader must now make.
func (t *table) due(now time.Duration, jobs []job) []job {
	t.wheel.advance(now, func(m *timer) {
		if m.lease != nil && m.lease.state == open {
			m.lease.state = closing
		}
		jobs = append(jobs, job{term: t.term, lease: m.lease, ending: m.ending})
	})
	return jobs
}

// retry schedules the failed proposal j again, unless a log entry has made the proposal unnecessary
// in the meantime.
func (t *table) retry(j job, now time.Duration) {
	m := j.timer()
	if j.term == t.term && !m.dropped {
		m.due = now + retryPause
		t.wheel.add(m)
	}
}

func (j job) timer() *timer {
	if j.lease != nil {
		return &j.lease.timer
	}
	return &j.ending.timer
}

// retire wakes all callers that wait to learn whether an expiring lease has ended. The leader is
// discarding its lease table, which will therefore never report the outcome.
func (t *table) retire() {
	for _, l := range t.leases {
		if l.outcome != nil {
			close(l.outcome)
			l.outcome = nil
		}
	}
	if !t.isLoaded() {
		close(t.loaded)
	}
}
