// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package queue

import (
	"cmp"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/inbox"
	"github.com/hawserdb/hawser/fsm/table"
)

// Index provides access to the index of due agents, in a batch with its pending changes or in a
// view.
type Index struct {
	*table.Tx
	// isGranting is set while a [Claim] or an [Admit] is applied. Its caller may write the queue's whole prefix.
	isGranting bool
	// admission applies to the claim that a [Claim] is granting.
	admission hawser.Admission
	// voter is the agent to which a [Claim] is granting a vote claim, or zero.
	voter hawser.AgentID
}

// entry is the stored record of an agent in the index. The zero value means no entry.
type entry struct {
	placement
	reason hawser.DueReason
	// isTimer is set if the agent's due time was in the future when it was indexed, which puts it
	// in the queue's list of timers. isLaned is set if the agent is in the waiting list (a [lane])
	// of a concurrency or rate limit.
	isTimer, isLaned bool
	// isInCohort is set if the agent is in a [cohort].
	isInCohort bool
	// uncounted is the limit key of a claimed agent whose holder may not use that limit. The field
	// limit is then empty. It is stored from [table.Level5] on.
	uncounted string
	// crowdedSince is the agent's time in its queue's [crowd], or 0 if the agent is not in that list. It is
	// stored from [table.Level10] on.
	crowdedSince int64
	attempts
}

// placement holds the fields of an agent's index entry that determine which queue lists and
// counters include the agent.
type placement struct {
	prefix, topic string
	terms
	isRunning bool
	// isPaused is set while a transaction or an [InboxWait] keeps the agent from its steps. The agent then
	// counts as sleeping, and is in no list of its queue. The field is stored from [table.Level9] on.
	isPaused bool
	// lease is the lease named in the label [hawser.LabelLease], if the agent is running under that
	// lease without a claim. Otherwise it is zero.
	lease hawser.LeaseID
	// time is the time from which an unclaimed agent is due.
	time int64
}

// attempts holds the part of an agent's index entry that records earlier claims, which cannot be
// recomputed from the agent's labels and inbox.
type attempts struct {
	// epoch is the number of the agent's latest claim.
	epoch uint64
	// admission belongs to the current claim. The entry has a limit only if the claim is admitted.
	admission hawser.Admission
	// expired is the time at which the agent's latest claim expired, or 0. isPostponed is set if
	// the claim's owner postponed the agent. In both cases the agent counts as due until it is
	// claimed again.
	expired     int64
	isPostponed bool
	// notBefore is the end of the latest postponement. failures counts postponements and expired
	// claims. Both are reset when the agent's newest version is no longer the one in the field
	// version, or when a claim ends and leaves the agent with no due work.
	notBefore         int64
	failures, version uint64
	// granted is the [Index.turn] at which a [Claim] last granted the agent under a limit key, or 0. released is
	// the turn at which the agent was unclaimed again, or 0 until then. The agent may return with its old due
	// time to a [lane] that has forgotten the grant, so these keep it behind the other keys. Both are stored
	// from [table.Level6] on.
	granted, released int64
	// wait ends like a postponement. It is stored from [table.Level11] on.
	wait InboxWait
}

// Fields implements [table.Record].
func (e *entry) Fields(f *table.Fields) {
	f.Format()
	f.String(&e.prefix, &e.topic, &e.limit)
	e.bounds.Fields(f)
	table.Flags(f, &e.isRunning, &e.isPaused)
	f.Bool(&e.isTimer, &e.isLaned, &e.isPostponed)
	f.Byte((*byte)(&e.reason))
	f.Int63(&e.time, &e.expired, &e.notBefore)
	f.Uint(&e.epoch, &e.failures, &e.version)
	hasLevel10 := func() bool { return e.crowdedSince != 0 || !e.wait.IsZero() }
	hasLevel6 := func() bool { return e.granted != 0 || hasLevel10() }
	hasLevel5 := func() bool {
		return e.uncounted != "" || e.definition != "" || e.admission != hawser.Admitted || hasLevel6()
	}
	if f.More(!e.lease.IsZero() || hasLevel5()) {
		f.Raw(e.lease[:])
		if f.More(hasLevel5()) {
			f.String(&e.uncounted, &e.definition)
			f.Byte((*byte)(&e.admission))
			f.Bool(&e.isInCohort)
			if f.More(hasLevel6()) {
				f.Int63(&e.granted, &e.released)
				if f.More(hasLevel10()) {
					f.Int63(&e.crowdedSince)
					if f.More(!e.wait.IsZero()) {
						e.wait.Fields(f)
						f.Check(!e.wait.IsZero())
					}
					f.Check(hasLevel10())
				}
				f.Check(hasLevel6())
			}
			f.Check(hasLevel5())
		}
		f.Check(!e.lease.IsZero() || hasLevel5())
	}
	f.Check(e.exists())
}

func (e *entry) exists() bool { return e.prefix != "" }

func entryKey(family byte, id hawser.AgentID) []byte {
	return append(keyOf(family, id.Namespace), id.Name...)
}

func (x Index) entry(id hawser.AgentID) (entry, error) {
	var e entry
	_, err := x.load(entryKey(familyEntry, id), &e)
	return e, err
}

// Refresh updates the index entries of the agents that were passed to [table.Tx.Touch] since the
// last call.
func (x Index) Refresh() error {
	for _, t := range x.TakeTouched() {
		var edit func(*attempts)
		if t.Expired {
			edit = func(a *attempts) { a.expired, a.failures = max(x.State.Time, 1), a.failures+1 }
		}
		if _, err := x.refresh(t.ID, edit); err != nil {
			return err
		}
	}
	return nil
}

// refresh recomputes an agent's entry in the index of due agents, and reports whether the entry
// changed. If edit is not nil, it may change the entry's data about earlier claims.
func (x Index) refresh(id hawser.AgentID, edit func(*attempts)) (changed bool, err error) {
	a, err := x.Agent(id)
	if err != nil {
		return false, err
	}
	var old entry
	if a.Indexed {
		if old, err = x.entry(id); err != nil || !old.exists() {
			return false, table.DamagedOr(err, "index entry", id, 0)
		}
	}
	oldVote, err := x.voteEntry(a)
	if err != nil {
		return false, err
	}
	s, err := x.subjectOf(a, &oldVote)
	if err != nil {
		return false, err
	}
	var editVote func(*attempts)
	if oldVote.isRunning { // the postponement or the expiry belongs to a vote claim
		edit, editVote = nil, edit
	}
	e, granted, err := x.derive(&s, &old, edit)
	if err != nil {
		return false, err
	}
	vote := x.deriveVote(&s, &oldVote, &e, editVote)
	if e == old && vote == oldVote {
		return false, nil
	}
	if a.Indexed != e.exists() || a.Voting != vote.exists() {
		a.Indexed, a.Voting, a.Changed = e.exists(), vote.exists(), true
	}
	// A label can put the step entry into the topic of votes. The entry that leaves that topic is
	// therefore replaced first, because both may have the same position.
	if vote.exists() {
		return true, cmp.Or(x.replace(familyEntry, id, old, e, granted), x.replace(familyVote, id, oldVote, vote, 0))
	}
	return true, cmp.Or(x.replace(familyVote, id, oldVote, vote, 0), x.replace(familyEntry, id, old, e, granted))
}

// subject holds the data from which an agent's entries are derived. It is zero for an agent in no queue.
type subject struct {
	agent *table.Agent
	head  *table.VersionRecord
	rules rules
	// votes is set if transactions wake the agent. hasVoteClaim is set if it is claimed for them.
	votes, hasVoteClaim bool
}

// subjectOf returns the subject for an agent with the given vote entry.
func (x Index) subjectOf(a *table.Agent, vote *entry) (subject, error) {
	if a.Live == 0 {
		return subject{}, nil
	}
	head, err := x.Record(a.ID, a.Live)
	if err != nil || head == nil {
		return subject{}, table.DamagedOr(err, "record", a.ID, a.Live)
	}
	r, ok, err := x.rulesOf(a.ID, head)
	if err != nil || !ok {
		return subject{}, err
	}
	s := subject{agent: a, head: head, rules: r}
	if s.votes, err = x.wakesForVotes(a.ID.Namespace, r); !s.votes {
		return s, err
	}
	s.hasVoteClaim, err = x.hasVoteClaim(a, vote)
	return s, err
}

// derive computes an agent's new entry in the index of due agents, given its previous entry old. If
// the agent was claimed since old was computed, granted is the time of that claim. Otherwise
// granted is 0.
func (x Index) derive(s *subject, old *entry, edit func(*attempts)) (e entry, granted int64, err error) {
	a, head, r := s.agent, s.head, s.rules
	if a == nil {
		return entry{}, 0, nil
	}
	e.isPaused = s.pausesSteps()
	if e.isPaused && !old.exists() { // there is no place or backoff to keep
		return entry{}, 0, nil
	}
	e.prefix, e.topic, e.isRunning = r.prefix, r.topic, a.Busy && !e.isPaused
	e.terms = x.termsOf(a.ID.Name, r.prefix, head.Labels)
	e.attempts = s.stepAttempts(old).at(a.Live, edit)
	if e.isRunning {
		granted, err = x.deriveClaim(a, old, &e)
		return e, granted, err
	}
	e.admission = hawser.Admitted
	if r.hasLease {
		if isOpen, err := (claim.Claims{Tx: x.Tx}).IsOpen(r.lease); isOpen || err != nil {
			e.isRunning, e.lease = true, r.lease
			return e, 0, err
		}
	}
	messages, err := x.backlogOf(s)
	if err != nil {
		return entry{}, 0, err
	}
	if e.time, e.reason = s.dueTime(messages, e.attempts); e.time == never {
		return entry{}, 0, nil
	}
	e.time = x.keepPlace(s, old, &e)
	if old.isRunning && !e.isPostponed && e.expired == 0 && e.time > x.State.Time && e.time > e.notBefore {
		e.attempts = attempts{epoch: e.epoch} // the work that failed is gone, as after a dropped message, and the agent only sleeps
	}
	if s.rules.listen && e.wait.firstMessage != 0 && e.wait.firstMessage != messages.First {
		e.wait = InboxWait{}
	}
	e.isPaused = e.isPaused || !e.wait.IsZero()
	e.crowdedSince = x.crowdedSince(messages, old, &e)
	if e.granted != 0 && e.released == 0 {
		e.released = x.turn()
	}
	if e.placement == old.placement {
		e.isTimer, e.isLaned, e.isInCohort = old.isTimer, old.isLaned, old.isInCohort
	}
	return e, 0, nil
}

// deriveClaim completes the entry e of a claimed agent. It returns the time of the claim if the claim is
// newer than the entry old, and otherwise 0.
func (x Index) deriveClaim(a *table.Agent, old, e *entry) (granted int64, err error) {
	owner, err := claim.Claims{Tx: x.Tx}.Owner(a)
	if err != nil {
		return 0, err
	}
	if e.reason = old.reason; owner != nil && owner.Number != e.epoch {
		e.epoch, e.expired, e.isPostponed, e.admission, granted = owner.Number, 0, false, x.admission, owner.Since
		if x.isGranting && e.limit != "" && x.State.Level >= table.Level6 {
			e.granted, e.released = x.turn(), 0
		}
	}
	if e.admission != hawser.Admitted {
		e.terms = terms{}
	}
	return granted, x.checkHolder(a, old, e, granted != 0)
}

// at returns a copy of a, the agent's claim and postponement data, as it applies when the
// agent's newest version has the given number. If that version is new, the postponement, the wait
// and the failure count are reset. If edit is not nil, it may change the copy.
func (a attempts) at(version uint64, edit func(*attempts)) attempts {
	if a.version != version {
		a.isPostponed, a.notBefore, a.failures = false, 0, 0
		a.wait = InboxWait{}
	}
	if edit != nil {
		edited := a // only this copy escapes to the heap
		edit(&edited)
		a = edited
	}
	if a.version = version; a.notBefore == 0 && a.failures == 0 {
		a.version = 0 // without a postponement or failure the version number is not needed, so clear it; otherwise the index entry would change with every save of a claimed agent
	}
	return a
}

// backlogOf describes the messages that make an agent due. The result is zero if the agent is finished or
// does not listen.
func (x Index) backlogOf(s *subject) (inbox.Backlog, error) {
	if s.rules.isFinished || !s.rules.listen {
		return inbox.Backlog{}, nil
	}
	return inbox.Inboxes{Tx: x.Tx}.Backlog(s.agent.ID)
}

// dueTime returns the time at which an unclaimed agent becomes due, and the reason why it does. The
// time is the constant never if the agent does not become due.
func (s *subject) dueTime(messages inbox.Backlog, a attempts) (at int64, reason hawser.DueReason) {
	head, r := s.head, s.rules
	if r.isFinished {
		return never, 0
	}
	at, reason = max(r.wake, head.Created), hawser.DueWake
	if messages.Count > 0 && messages.OldestSent < at {
		at, reason = messages.OldestSent, hawser.DueMessage
	}
	if r.hasLease {
		at, reason = head.Created, hawser.DueExpired
	}
	if a.expired != 0 {
		at, reason = min(at, a.expired), hawser.DueExpired
	}
	if a.isPostponed && a.notBefore < at {
		at, reason = a.notBefore, hawser.DueWake
	}
	return max(at, a.notBefore), reason
}

// replace stores e as the agent's index entry in place of old, and moves the agent to the queue
// lists that match the new entry.
func (x Index) replace(family byte, id hawser.AgentID, old, e entry, granted int64) error {
	if e == old {
		return nil
	}
	if err := x.leaveCrowd(id, &old); err != nil {
		return err
	}
	if e.placement != old.placement || granted != 0 {
		if err := x.remove(id, &old, granted != 0); err != nil {
			return err
		}
		if err := x.add(id, &e, granted); err != nil {
			return err
		}
	}
	if err := x.joinCrowd(id, &e); err != nil {
		return err
	}
	x.listWait(id, &old.wait, &e.wait)
	if e.exists() {
		x.Put(entryKey(family, id), table.Encode(nil, &e))
	} else {
		x.Drop(entryKey(family, id))
	}
	return nil
}

// remove takes an agent out of the due-time lists and the counters of its queue.
func (x Index) remove(id hawser.AgentID, e *entry, isGranted bool) error {
	if !e.exists() {
		return nil
	}
	of, s := ID{id.Namespace, e.prefix, e.topic}, slot{e.time, id.Name}
	q, err := x.queue(of)
	if err != nil {
		return err
	}
	if e.isPaused {
		q.timers--
		x.putQueue(of, q)
		return nil
	}
	if !e.lease.IsZero() {
		x.Drop(table.LeasedKey(e.lease, id))
	}
	switch {
	case e.isRunning:
		q.running--
	case e.isTimer:
		q.timers--
		x.Drop(s.in(of.key(familyTimer)))
	default:
		q.ready--
	}
	if e.isLaned {
		q.laned--
	} else if !e.isRunning {
		x.Drop(s.in(of.key(familyTimeline)))
	}
	if !isGranted { // remove the agent's name from the queue's scan bounds, except after a claim: the next scan then needs the exact bounds, and the name is removed when the claim is released
		q.front.forget(id.Name)
		q.timerFront.forget(id.Name)
	}
	if err := x.leaveCohort(of, q, e, s); err != nil {
		return err
	}
	x.putQueue(of, q)
	if e.isLaned || e.isRunning && e.limit != "" {
		return x.editLimit(id.Namespace, e, func(l *limit) error { return x.leave(l, e, s) })
	}
	return nil
}

// add inserts an agent into the due-time lists and the counters of the queue that its index entry e
// names. It sets e.isTimer and e.isLaned to record which lists contain the agent.
func (x Index) add(id hawser.AgentID, e *entry, granted int64) error {
	if !e.exists() {
		return nil
	}
	of, s := ID{id.Namespace, e.prefix, e.topic}, slot{e.time, id.Name}
	q, err := x.queue(of)
	if err != nil {
		return err
	}
	if e.isPaused {
		q.timers++
		x.putQueue(of, q)
		return nil
	}
	if !e.lease.IsZero() {
		x.PutListed(table.LeasedKey(e.lease, id), marker())
	}
	switch e.isTimer = !e.isRunning && e.time > x.State.Time; {
	case e.isRunning:
		q.running++
	case e.isTimer:
		q.timers++
		q.timerFront.lowerTo(s)
		x.PutListed(s.in(of.key(familyTimer)), table.Encode(nil, e.timer()))
	default:
		q.ready++
	}
	x.joinCohort(of, q, e, s)
	if e.limit == "" || !e.isRunning && !e.needsLane() {
		x.finishAdd(of, q, e, s)
		return nil
	}
	return x.editLimit(id.Namespace, e, func(l *limit) error {
		x.join(l, e, s, granted)
		x.finishAdd(of, q, e, s)
		return nil
	})
}

// finishAdd completes adding the agent at position s to a queue, and stores the queue's record q.
// It lists the agent by due time, unless the agent is claimed or waits for a limit in a [lane].
func (x Index) finishAdd(of ID, q *queueRecord, e *entry, s slot) {
	if e.isLaned {
		q.laned++
	} else if !e.isRunning {
		x.list(of, q, s)
	}
	x.putQueue(of, q)
}

// list adds an agent to a queue's timeline, the list of agents ordered by due time. The caller must
// store q.
func (x Index) list(of ID, q *queueRecord, s slot) {
	q.front.lowerTo(s)
	x.PutListed(s.in(of.key(familyTimeline)), marker())
	x.schedule(of)
}

// schedule makes the leader check the calls that wait for a queue.
func (x Index) schedule(of ID) {
	if scope := (hawser.AgentID{Namespace: of.Namespace, Name: of.Prefix}); !slices.Contains(x.Scheduled, scope) {
		x.Scheduled = append(x.Scheduled, scope)
	}
}

// timer is the value stored for an agent whose due time was in the future when it was indexed.
// limit is the agent's limit key, or empty if the agent needs no lane.
// [ratedLane] follows the key if it follows the name of the agent's lane.
type timer struct{ limit string }

func (e *entry) timer() *timer {
	if !e.needsLane() {
		return &timer{}
	}
	return &timer{e.limit + e.laneName()[len(e.topic):]}
}

// Fields implements [table.Record].
func (t *timer) Fields(f *table.Fields) {
	f.Format()
	f.String(&t.limit)
}
