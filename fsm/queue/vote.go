// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package queue

import (
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/table"
)

// These times are part of [table.Level9] and must not change.
const (
	// stepLead keeps votes from starving the steps of a popular agent. If a step has been due for this
	// time, the vote is listed later by the same time. The step's claim votes too.
	stepLead = int64(50 * time.Millisecond)
	// maxVoteDelay limits the backoff of a vote entry while a transaction is queued, so that earlier
	// failures cannot make the transaction miss its deadline.
	maxVoteDelay = int64(time.Second)
	// maxCrashSeconds limits the delay after vote claims that have expired repeatedly.
	maxCrashSeconds = 60
)

// TouchParticipant records that an agent's transactions have changed. The entries of a claimed agent do
// not depend on its transactions.
func TouchParticipant(tx *table.Tx, a *table.Agent) {
	if !a.Busy && tx.State.Level >= table.Level9 && tx.State.Served > 0 {
		tx.Touch(table.Touched{ID: a.ID})
	}
}

// wakesForVotes reports whether transactions wake an agent with the settings r.
func (x Index) wakesForVotes(namespace string, r rules) (bool, error) {
	if x.State.Served == 0 || r.topic != "" || r.hasLease {
		return false, nil
	}
	row, err := servedRows.Get(x.Tx, namespace)
	if err != nil {
		return false, err
	}
	i, ok := row.find(r.prefix)
	return ok && row.prefixes[i].votes, nil
}

// voteEntry returns an agent's entry in the topic [hawser.TopicVotes], or the zero entry.
func (x Index) voteEntry(a *table.Agent) (entry, error) {
	if !a.Voting {
		return entry{}, nil
	}
	var e entry
	if found, err := x.load(entryKey(familyVote, a.ID), &e); !found {
		return entry{}, table.DamagedOr(err, "vote entry", a.ID, 0)
	}
	return e, nil
}

// grantedEntry returns the entry to which the claim of an agent belongs.
func (x Index) grantedEntry(a *table.Agent) (entry, error) {
	if a.Voting {
		return x.voteEntry(a)
	}
	return x.entry(a.ID)
}

// hasVoteClaim reports whether an agent's claim belongs to its vote entry.
func (x Index) hasVoteClaim(a *table.Agent, vote *entry) (bool, error) {
	if !a.Busy || !vote.isRunning {
		return a.Busy && a.ID == x.voter, nil
	}
	owner, err := claim.Claims{Tx: x.Tx}.Owner(a)
	return owner == nil || owner.Number == vote.epoch, err // a revoked claim has no owner until it ends
}

// pausesSteps reports whether a transaction keeps the agent from its steps. A step of a locked agent
// would start from an outdated state.
func (s *subject) pausesSteps() bool {
	return s.hasVoteClaim || (s.votes && s.agent.Locked && !s.agent.Busy)
}

// isAfterCommit reports whether the agent votes on demand, and a transaction created its newest version.
func (s *subject) isAfterCommit() bool { return s.votes && s.head.Kind == hawser.RequestTxn }

// stepAttempts returns the attempts of the step entry old. They outlast a commit, but no other version.
func (s *subject) stepAttempts(old *entry) attempts {
	a := old.attempts
	keepsBackoff := s.isAfterCommit() && a.version == s.head.Parent
	keepsWait := s.head.Kind == hawser.RequestTxn && !a.wait.IsZero()
	if keepsBackoff || keepsWait {
		a.version = s.agent.Live
	}
	return a
}

// keepPlace returns the time for the step entry e, so that a commit does not move a due step back.
func (x Index) keepPlace(s *subject, old, e *entry) int64 {
	wasWaiting := old.exists() && !old.isRunning
	if wasWaiting && s.isAfterCommit() && e.time <= x.State.Time {
		return min(e.time, old.time)
	}
	return e.time
}

// deriveVote computes an agent's vote entry, given the previous one and the new step entry.
func (x Index) deriveVote(s *subject, old, step *entry, edit func(*attempts)) entry {
	if !s.votes {
		return entry{}
	}
	a := s.agent
	hasWork := a.Open > 0 || (a.Queued > 0 && !a.Locked)
	isWaiting := hasWork && !a.Busy
	if !isWaiting && !s.hasVoteClaim {
		return entry{}
	}
	e := entry{
		prefix: s.rules.prefix, topic: hawser.TopicVotes, isRunning: s.hasVoteClaim,
		reason:   hawser.DueVote,
		attempts: old.at(a.Live, edit),
	}
	if e.isRunning {
		if !old.isRunning {
			e.epoch, e.expired, e.isPostponed = a.Epoch, 0, false
		}
		return e
	}
	if !e.isPostponed && e.expired == 0 { // the last vote claim has succeeded
		e.attempts = attempts{}
	}
	e.time = old.time
	if !old.exists() || old.isRunning {
		e.time = x.voteTime(e.attempts, step)
	}
	if a.Queued > 0 {
		e.time = min(e.time, x.State.Time+maxVoteDelay)
	}
	e.isTimer = old.isTimer && e.placement == old.placement
	return e
}

// voteTime returns the time from which a vote entry that begins to wait is due.
func (x Index) voteTime(a attempts, step *entry) int64 {
	at := max(x.State.Time, a.notBefore)
	if a.expired != 0 && a.failures > 1 { // a callback may be crashing the workers
		at += int64(min(a.failures-1, maxCrashSeconds)) * int64(time.Second)
	}
	if step.exists() && !step.isPaused && step.time <= x.State.Time-stepLead {
		at += stepLead
	}
	return at
}

// VotingPrefix returns the served prefix whose workers vote for an unclaimed agent, or "" if there is none.
// head is the agent's newest version.
func (x Index) VotingPrefix(id hawser.AgentID, head *table.VersionRecord) (string, error) {
	r, isQueued, err := x.rulesOf(id, head)
	if err != nil || !isQueued {
		return "", err
	}
	if votes, err := x.wakesForVotes(id.Namespace, r); err != nil || !votes {
		return "", err
	}
	if isQuarantined, err := x.IsServedInQuarantine(id); err != nil || isQuarantined {
		return "", err
	}
	return r.prefix, nil
}
