// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package queue

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/table"
)

// These limits are part of [table.Level4] and must not change.
const (
	// MaxClaims is the max number of leases, and of topics, in one [Claim].
	MaxClaims = 64
	// recheckDelay is the time by which a [Claim] command postpones a due agent that its
	// concurrency or rate limit does not allow to run yet. Agents in a limit's waiting list (a
	// [lane]) are not postponed in this way.
	recheckDelay = int64(time.Second)
)

// Claim is the command that claims due agents. For each agent that it claims, it opens one of the
// leases in Leases. A lease that already holds an agent of the prefix yields the same grant again.
// Result.Due lists the grants. Result.More is set if the command delayed agents because of their
// concurrency or rate limit, in which case more agents may be due.
type Claim struct {
	// Prefix holds the namespace and the prefix of the queues.
	Prefix hawser.AgentID
	Topics []Topic
	Leases []hawser.LeaseID
	// Instance, Owner and TTL apply to each lease that the command opens. [claim.OpenLease]
	// describes them.
	Instance, Owner string
	TTL             time.Duration
	// Agent, if set, names the only agent to claim. The agent need not be due, but its limit must allow
	// the claim.
	Agent string
}

// Topic selects a queue for a [Claim].
type Topic struct {
	Name string
	// Max is the max number of agents to claim from the queue. 0 sets no limit.
	Max      uint32
	Priority int32
	// Running is the number of the queue's agents that the caller already runs.
	Running uint32
	// Definition identifies the limit that the caller has for the queue's agents. If it is empty, the
	// caller accepts any limit. Others lists the definitions of the queue's other workers.
	Definition string
	Others     []string
}

// Fields implements [table.Record].
func (c *Claim) Fields(f *table.Fields) {
	f.Agent(&c.Prefix)
	for i := range table.Items(f, 7, &c.Topics) {
		t := &c.Topics[i]
		f.String(&t.Name)
		f.Uint32(&t.Max, &t.Running)
		priority := uint32(t.Priority)
		if f.Fixed32(&priority); f.Decoding() {
			t.Priority = int32(priority)
		}
	}
	f.Leases(&c.Leases)
	f.String(&c.Instance, &c.Owner)
	f.Int63((*int64)(&c.TTL))
	if f.More(c.FieldLevel() != 0) {
		f.String(&c.Agent)
		for i := range c.Topics {
			t := &c.Topics[i]
			f.String(&t.Definition)
			for k := range table.Items(f, 1, &t.Others) {
				f.String(&t.Others[k])
			}
		}
		f.Check(c.FieldLevel() != 0)
	}
}

// FieldLevel returns the feature level that the command's fields need.
func (c *Claim) FieldLevel() uint32 {
	if c.Agent != "" || slices.ContainsFunc(c.Topics, func(t Topic) bool { return t.Definition != "" || len(t.Others) > 0 }) {
		return table.Level5
	}
	return 0
}

func (c *Claim) named() hawser.AgentID {
	return hawser.AgentID{Namespace: c.Prefix.Namespace, Name: c.Agent}
}

// Candidate is a queue from which a [Claim] may take its next agent. Time is when the queue's first
// agent is due.
type Candidate struct {
	Topic
	Time int64
}

// Compare returns a negative number if a claim prefers c to other. Claims prefer the highest
// priority, then the fewest running agents, and then the earliest time.
func (c Candidate) Compare(other Candidate) int {
	return cmp.Or(cmp.Compare(other.Priority, c.Priority), cmp.Compare(c.Running, other.Running), cmp.Compare(c.Time, other.Time))
}

// Next returns the earliest time at which an agent of a queue is due, in Unix nanoseconds. If no
// agent is due by the time until, the result is [math.MaxInt64].
func (x Index) Next(prefix hawser.AgentID, t Topic, until int64) (int64, error) {
	s, err := x.head(prefix, t, until)
	return s.time, err
}

// Apply implements fsm.Command.
func (c *Claim) Apply(tx *table.Tx) (table.Result, error) {
	if !isPrefix(c.Prefix) || len(c.Leases) > MaxClaims || len(c.Topics) > MaxClaims || c.Agent != "" && !table.ValidAgent(c.named()) ||
		slices.ContainsFunc(c.Topics, func(t Topic) bool { return !IsTopic(t.Name) }) {
		return tx.Refuse(table.Invalid("claim due", "invalid prefix or topic, or too many leases or topics"))
	}
	s := selection{Tx: tx, isGranting: true, command: c}
	for _, t := range c.Topics {
		s.sources = append(s.sources, source{Topic: t, isStale: true})
	}
	refusal, err := s.grantAll()
	if err != nil || refusal != nil && len(s.grants) == 0 {
		return tx.RefuseOr(refusal, err)
	}
	for i := range s.sources {
		if s.sources[i].granted > 0 && err == nil {
			err = s.advanceFronts(s.queueOf(&s.sources[i]))
		}
	}
	res := tx.Result()
	res.Due, res.More = s.grants, s.movedBack > 0
	return res, err
}

// selection holds the working state of one [Claim] command while it chooses agents.
type selection struct {
	Index
	command   *Claim
	sources   []source
	grants    []table.DueClaim
	movedBack int
}

// source is a queue from which a [Claim] takes agents.
type source struct {
	Candidate
	// name is the name of the queue's next due agent, and the field Time is its due time. If
	// isStale is set, both are out of date and must be read again.
	name    string
	isStale bool
	granted uint32
}

func (s *selection) queueOf(from *source) ID {
	return ID{s.command.Prefix.Namespace, s.command.Prefix.Name, from.Name}
}

// grantAll claims one due agent for each of the command's leases. It stops early if no more agents
// are due or a lease cannot be opened.
func (s *selection) grantAll() (refusal, err error) {
	claims := claim.Claims{Tx: s.Tx}
	for _, lease := range s.command.Leases {
		info, exists, err := claims.Lease(lease)
		if err != nil {
			return nil, err
		}
		if exists {
			if err := s.repeat(info); err != nil {
				return nil, err
			}
			continue
		}
		id, err := s.choose()
		if err != nil || id.IsZero() {
			return nil, err
		}
		c := s.command
		res, err := (&claim.OpenLease{Lease: lease, Instance: c.Instance, TTL: c.TTL, Owner: c.Owner}).Apply(s.Tx)
		if err != nil || res.Err != nil {
			return res.Err, err
		}
		if err := s.grant(id, lease, false); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

// repeat handles a retry of the Claim. If an earlier attempt granted an agent to the lease and that
// grant is still valid, repeat adds the grant to the result.
func (s *selection) repeat(lease claim.LeaseInfo) error {
	if lease.Ended || lease.Owner != s.command.Owner || lease.Held != 1 {
		return nil
	}
	held, _, err := claim.Claims{Tx: s.Tx}.ClaimsOf(lease.ID, s.command.Prefix.Namespace, s.command.Prefix.Name, 0, 1)
	if err != nil || len(held) == 0 || held[0].Head == nil {
		return err
	}
	return s.grant(held[0].Agent, lease.ID, true)
}

// grant claims an agent under a lease, unless the lease already holds it, and records the grant.
func (s *selection) grant(id hawser.AgentID, lease hawser.LeaseID, isRepeated bool) error {
	a, err := s.Agent(id)
	if err != nil {
		return err
	}
	wasFenced, wasVoting := a.Fenced, a.Voting
	res, err := (&claim.ClaimFree{Lease: lease, Namespace: id.Namespace, Names: []string{id.Name}}).Apply(s.Tx)
	if err != nil || len(res.Claims) != 1 {
		return table.DamagedOr(err, "index entry", id, 0)
	}
	served, err := s.servedAbove(id)
	if err != nil {
		return err
	}
	if served != nil && served.prefix == s.command.Prefix.Name && served.wakeLabel != "" {
		a.Fenced = wasFenced // a claim from a queue with a wake label does not fence writes; see [Serve].WakeLabel
	}
	head, err := s.Record(id, a.Live)
	if err != nil || head == nil {
		return table.DamagedOr(err, "record", id, a.Live)
	}
	if _, hasLease := head.RunLease(); hasLease {
		a.Fenced = wasFenced // leave the agent's fencing as it was, because the other writers of an agent with a lease label use no claims
	}
	if err := s.Refresh(); err != nil {
		return err
	}
	s.voter = hawser.AgentID{}
	e, err := s.grantedEntry(a)
	if s.command.Agent != "" {
		e.reason = cmp.Or(e.reason, hawser.DueWake) // the agent may have had no due time
	}
	s.grants = append(s.grants, table.DueClaim{
		Claimed: res.Claims[0], Lease: lease, Topic: e.topic, Reason: e.reason, Failures: e.failures, Repeated: isRepeated,
		Admission: e.admission,
	})
	for i := range s.sources {
		from := &s.sources[i]
		if from.Name == e.topic {
			from.granted, from.Running = from.granted+1, min(from.Running, math.MaxUint32-1)+1
		}
		from.isStale = from.isStale || from.Name == e.topic || e.limit != "" // claiming a limited agent can affect every topic, because topics share limits
		from.isStale = from.isStale || wasVoting                             // the agent has left two queues
	}
	return err
}

// choose returns the next agent to claim, or the zero ID if no agent is due. It sets s.admission
// and s.voter.
func (s *selection) choose() (hawser.AgentID, error) {
	if s.command.Agent != "" {
		o, err := s.Offer(s.command)
		if s.admission = o.admission; err != nil || o.Time > s.State.Time {
			return hawser.AgentID{}, err
		}
		return s.command.named(), nil
	}
	for s.movedBack < MaxClaims {
		best, err := s.bestSource()
		if err != nil || best == nil {
			return hawser.AgentID{}, err
		}
		id, err := s.nextToGrant(s.queueOf(best), hawser.AgentID{Namespace: s.command.Prefix.Namespace, Name: best.name})
		if err != nil {
			return hawser.AgentID{}, err
		}
		if best.Name == hawser.TopicVotes {
			if a, err := s.Agent(id); err != nil || a.Voting {
				s.voter, s.admission = id, hawser.Admitted
				return id, err
			}
		}
		e, err := s.entry(id)
		if s.admission = best.admission(e.definition); err != nil || s.admission != hawser.Admitted {
			return id, err
		}
		if isLimited, err := s.moveBackIfLimited(id, e); err != nil || !isLimited {
			return id, err
		}
		for i := range s.sources { // a lane's limit may be shared with other topics
			s.sources[i].isStale = s.sources[i].isStale || s.State.Level >= table.Level5
		}
		best.isStale, s.movedBack = true, s.movedBack+1
	}
	return hawser.AgentID{}, nil
}

// bestSource returns the preferred queue that has a due agent, or nil.
func (s *selection) bestSource() (best *source, err error) {
	for i := range s.sources {
		from := &s.sources[i]
		if from.Max != 0 && from.granted >= from.Max {
			continue
		}
		if from.isStale {
			first, err := s.head(s.command.Prefix, from.Topic, s.State.Time)
			if err != nil {
				return nil, err
			}
			from.Time, from.name, from.isStale = first.time, first.name, false
		}
		if from.Time != never && (best == nil || from.Compare(best.Candidate) < 0) {
			best = from
		}
	}
	return best, nil
}

// moveBackIfLimited reports whether a concurrency or rate limit forbids claiming an agent on the
// timeline, and then moves the agent to a later time. That happens in two cases: the agent is in no
// [lane] because its limit has maxLanes lanes, or the [hold] on its limit has been extended.
func (x Index) moveBackIfLimited(id hawser.AgentID, e entry) (bool, error) {
	if e.bounds == (bounds{}) || e.isLaned && !x.isRestored() {
		return false, nil
	}
	isLimited, err := x.isLimited(id.Namespace, &e)
	if err != nil || !isLimited {
		return false, err
	}
	if e.isLaned {
		return true, x.editLimit(id.Namespace, &e, func(*limit) error { return nil })
	}
	_, err = x.refresh(id, func(a *attempts) { a.notBefore = x.State.Time + recheckDelay })
	return true, err
}

// isLimited reports whether a concurrency or rate limit forbids claiming the agent with the entry e.
func (x Index) isLimited(namespace string, e *entry) (bool, error) {
	if e.bounds == (bounds{}) {
		return false, nil
	}
	l, err := x.limit(namespace, e)
	if err != nil {
		return false, err
	}
	return l.allows(e.bounds) > x.State.Time, nil
}

// advanceFronts advances the positions at which scans of a queue's lists begin, past the agents
// that have left those lists.
func (x Index) advanceFronts(of ID) error {
	q, err := x.queue(of)
	if err != nil {
		return err
	}
	advance := func(family byte, front *slot) error {
		s, err := x.first(of.key(family), *front, x.State.Time)
		if s.lowerTo(slot{time: x.State.Time + 1}); front.isBefore(s) {
			*front = s
		}
		return err
	}
	if err := cmp.Or(advance(familyTimeline, &q.front), advance(familyTimer, &q.timerFront)); err != nil {
		return err
	}
	x.putQueue(of, q)
	return nil
}

// Postpone makes a claimed agent due after a delay, and not earlier. The agent's next version ends the
// postponement. The command does nothing for an agent in no queue, and does not change the revision.
//
// From [table.Level9] on, the postponements of a quarantined agent count as at most one failure.
type Postpone struct {
	Agent hawser.AgentID
	Fence uint64
	// Delay is the time until the agent is due again. A Delay of 0 does not increase the agent's
	// failure count, and neither does a later postponement under the same claim.
	Delay time.Duration
}

// Fields implements [table.Record].
func (p *Postpone) Fields(f *table.Fields) {
	f.Agent(&p.Agent)
	f.Uint(&p.Fence)
	f.Int63((*int64)(&p.Delay))
}

// Apply implements fsm.Command.
func (p *Postpone) Apply(tx *table.Tx) (table.Result, error) {
	if !table.ValidAgent(p.Agent) || p.Fence == 0 || p.Delay > MaxDelay {
		return tx.Refuse(table.Invalid("postpone", "invalid agent name, fence or delay"))
	}
	agent, err := tx.Agent(p.Agent)
	if err != nil {
		return table.Result{}, err
	}
	if _, refusal, err := (claim.Claims{Tx: tx}).Authorise("postpone", agent, claim.Authority{Fence: p.Fence}); err != nil || refusal != nil {
		return tx.RefuseOr(refusal, err)
	}
	x := Index{Tx: tx}
	minDelay, isQuarantined, err := x.quarantineDelay(agent)
	if err != nil {
		return table.Result{}, err
	}
	_, err = x.refresh(p.Agent, func(a *attempts) {
		delay := p.Delay
		switch {
		case delay <= 0:
		case isQuarantined:
			a.failures = max(a.failures, 1) // workers take 0 as proof that the agent was not postponed
			delay = max(delay, minDelay)
		case !a.isPostponed: // a retry of the command must not count as a second failure
			a.failures++
		}
		a.isPostponed, a.notBefore = true, max(tx.State.Time+int64(delay), 1)
	})
	return tx.Result(), err
}
