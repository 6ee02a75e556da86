// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package commit

import (
	"slices"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/twophase"
)

const (
	// retryTime is the least time before its deadline at which a request is refused. A later retry might arrive
	// after the deadline, and get an error that does not name the overload.
	retryTime = 2 * time.Second
	// reasonOverloaded explains the timeout of a transaction that was not admitted.
	reasonOverloaded = "the agent is overloaded"
	// A line that has fallen behind keeps only the transactions with time for slackVotes votes, or with
	// 1/slackShare of their time in the line.
	slackVotes, slackShare = 8, 4
)

// admit returns the index of a participant in whose line the transaction would time out, or -1. It refuses
// such a request if its caller has the time to retry.
func (s *scheduler) admit(b *twophase.BeginTxn) (overloaded int, err error) {
	timeout := time.Duration(b.Deadline - s.clusterTime)
	for i, task := range b.Participants {
		l := s.lines[task.Agent]
		wait := time.Duration(len(l.parts)) * l.prepareTime
		if len(l.parts) < hawser.MaxQueuedTxns && wait+wait/4 <= timeout {
			continue
		}
		if timeout < retryTime {
			return i, nil
		}
		return i, hawser.Errorf(hawser.CodeOverloaded, "begin transaction", b.ID.String(),
			"%d transactions are already queued for agent %q, which needs %s for each; retry later",
			len(l.parts), task.Agent, l.prepareTime.Round(time.Microsecond))
	}
	return -1, nil
}

// shedLate sheds the transactions that are about to time out in a line, except the last. Call it when a timeout has
// wasted the agent's work. Each of those transactions would otherwise expire during its own vote, and so delay the
// next one until that expires too.
func (s *scheduler) shedLate(l *line) {
	for _, p := range slices.Clone(l.parts[:max(len(l.parts)-1, 0)]) {
		t := p.txn
		left := time.Duration(t.deadline - s.clusterTime)
		slack := min(slackVotes*max(l.prepareTime, s.answerTime), (s.now.Sub(t.entered)+left)/slackShare)
		if left > 0 && left < slack && len(t.proposals) == 0 && !t.storesVotes {
			s.shed(t, p.index)
		}
	}
}

// shed lets a transaction time out, without asking any agent for a vote that would be wasted.
func (s *scheduler) shed(t *txn, overloaded int) {
	t.parts[overloaded].failure = reasonOverloaded
	t.parts[overloaded].hasAgreed = false
	for i := range t.parts {
		s.leaveLine(&t.parts[i])
	}
}
