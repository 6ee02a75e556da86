// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package queue

import (
	"strings"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// maxTimedFailures is the number of failures after which an agent's retry no longer counts as a timer.
// A week has about 10,000 retries, which a test cannot wait for.
const maxTimedFailures = 10

// Activity describes the work of all queues, for a test clock that waits until the workers are idle. It
// omits the queues of durable runs, whose workers have timers that the cluster does not know.
type Activity struct {
	// IsIndexing is set while a backfill may still add agents to a queue.
	IsIndexing bool
	// Running is a claimed agent, or zero.
	Running hawser.AgentID
	// Due is an agent that a worker can claim, or zero. Unattended is set if no agent under the prefix of
	// its queue is running.
	Due        hawser.AgentID
	Unattended bool
	// Next is the agent with the earliest timer, or zero, and NextAt is the time of that timer. A timer is a
	// wake time, the next start under a rate, or one of the first retries of a failing agent.
	Next   hawser.AgentID
	NextAt time.Time
}

// Activity returns the activity at cluster time now. The agents in isWaiting do not count as running. x must
// be a view. Activity reads every entry of the index while an agent is claimed, so it suits only tests.
func (x Index) Activity(now time.Time, isWaiting map[hawser.AgentID]bool) (Activity, error) {
	backfills, err := x.PendingBackfills(1)
	if err != nil {
		return Activity{}, err
	}
	s := activityScan{Index: x, now: now.UnixNano(), isPrefixBusy: map[ID]bool{}}
	s.found.IsIndexing = len(backfills) > 0
	hasClaims := false
	err = x.scanQueues("", "", func(of ID, q *queueRecord) (bool, error) {
		hasClaims = q.running > 0 && of.Prefix != Runs
		return !hasClaims, nil
	})
	if err != nil {
		return Activity{}, err
	}
	if hasClaims {
		for _, family := range []byte{familyVote, familyEntry} {
			if err := s.addClaims(family, isWaiting); err != nil {
				return Activity{}, err
			}
		}
	}
	err = x.scanQueues("", "", func(of ID, q *queueRecord) (bool, error) {
		if of.Prefix == Runs {
			return true, nil
		}
		return true, s.addTimeline(of, q)
	})
	return s.found, err
}

// activityScan collects an [Activity].
type activityScan struct {
	Index
	now   int64
	found Activity
	// isPrefixBusy holds the prefixes with a running agent. Its keys have no topic.
	isPrefixBusy map[ID]bool
}

// addClaims records the running agents among the entries of one family.
func (s *activityScan) addClaims(family byte, isWaiting map[hawser.AgentID]bool) error {
	list := keyOf(family)
	return s.Scan(list, table.KeyAfter(list), func(key, value []byte) (bool, error) {
		e, err := table.Parse[entry](value)
		namespace, name, ok := strings.Cut(string(key[len(list):]), "\x00")
		if err != nil || !ok {
			return false, damaged(key)
		}
		id := hawser.AgentID{Namespace: namespace, Name: name}
		if e.isRunning && e.prefix != Runs && !isWaiting[id] {
			s.found.Running = id
			s.isPrefixBusy[ID{Namespace: namespace, Prefix: e.prefix}] = true
		}
		return true, nil
	})
}

// addTimeline records the first agent of a queue that is due or has a timer.
func (s *activityScan) addTimeline(of ID, q *queueRecord) error {
	return s.scanList(of.key(familyTimeline), q.front, never-1, func(first slot, _ []byte) (bool, error) {
		id := hawser.AgentID{Namespace: of.Namespace, Name: first.name}
		if first.time <= s.now {
			if !s.found.Unattended {
				s.found.Due = id
				s.found.Unattended = !s.isPrefixBusy[ID{Namespace: of.Namespace, Prefix: of.Prefix}]
			}
			return false, nil
		}
		isStuck, err := s.keepsFailing(id, of.Topic)
		if err != nil {
			return false, err
		}
		if isStuck {
			return true, nil
		}
		if at := table.Unix(first.time); s.found.Next.IsZero() || at.Before(s.found.NextAt) {
			s.found.Next, s.found.NextAt = id, at
		}
		return false, nil
	})
}

// keepsFailing reports whether an agent waits in a topic for a retry that is not a timer.
func (x Index) keepsFailing(id hawser.AgentID, topic string) (bool, error) {
	a, err := x.Agent(id)
	if err != nil {
		return false, err
	}
	if topic == hawser.TopicVotes && a.Voting {
		failures, err := x.VoteFailures(a)
		return failures > maxTimedFailures, err
	}
	e, err := x.entry(id)
	if err != nil || e.failures == 0 {
		return false, err
	}
	head, err := x.Record(id, a.Live)
	if err != nil || head == nil {
		return false, table.DamagedOr(err, "record", id, a.Live)
	}
	if e.totalFailures(head) > maxTimedFailures {
		return true, nil
	}
	quarantine, err := x.quarantineOf(id) // the failures do not grow in a quarantine
	return quarantine != nil, err
}

// IsUnserved reports whether an agent has a version, is not finished, and is in no queue.
func (x Index) IsUnserved(a *table.Agent) (bool, error) {
	if a.Live == 0 {
		return false, nil
	}
	head, err := x.Record(a.ID, a.Live)
	if err != nil || head == nil {
		return false, table.DamagedOr(err, "record", a.ID, a.Live)
	}
	r, isQueued, err := x.rulesOf(a.ID, head)
	return !isQueued && !r.isFinished, err
}
