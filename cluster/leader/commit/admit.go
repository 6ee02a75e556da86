// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package commit

import (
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

// shed lets a new transaction time out, without asking any agent for a vote that would be wasted.
func (s *scheduler) shed(t *txn, overloaded int) {
	t.parts[overloaded].failure = reasonOverloaded
	for i := range t.parts {
		s.leaveLine(&t.parts[i])
	}
}
