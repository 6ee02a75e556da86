// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package twophase

import (
	"fmt"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/queue"
	"github.com/hawserdb/hawser/fsm/table"
)

// ExplainServed gives a reason to each served participant that let a transaction time out, unless a worker
// has reported one. The reason is not stored. The transaction is not refused at its start, because a worker
// or another owner may still claim the agent and vote.
func (c Txns) ExplainServed(info *hawser.TxnInfo) error {
	if info.State != hawser.TxnAborted || info.DecidedAt.Before(info.DeadlineAt) {
		return nil
	}
	for i := range info.Participants {
		p := &info.Participants[i]
		if p.Vote != hawser.VoteNone || p.Reason != "" {
			continue
		}
		prefix, votes, err := queue.Index{Tx: c.Tx}.ServedPrefix(p.Agent)
		switch {
		case err != nil:
			return err
		case prefix == "":
		case c.State.Level < table.Level9:
			p.Reason = fmt.Sprintf("the cluster is at feature level %d, and wakes served agents for their votes from level 9 on; finish the upgrade of the nodes", c.State.Level)
		case votes:
			p.Reason = fmt.Sprintf("no worker voted in time; check that a worker with a prepare function serves the prefix %q, and that no step or earlier transaction blocks the agent", prefix)
		default:
			p.Reason = fmt.Sprintf("no worker votes for the prefix %q; serve it with a prepare function", prefix)
		}
	}
	return nil
}

// FailureReports returns the commands that record reason in the transactions that wait for an agent's vote,
// and do not have that reason yet. It returns at most limit commands, for the oldest transactions.
func (c Txns) FailureReports(agent hawser.AgentID, fence uint64, reason string, limit int) (reports []*ReportFailure, err error) {
	a, err := c.Agent(agent)
	if err != nil || a.Queued == 0 {
		return nil, err
	}
	lower := queueKey(agent, a.Turn)
	err = c.Scan(lower, table.KeyAfter(lower[:len(lower)-8]), func(_, value []byte) (bool, error) {
		t, err := c.checkedTxn(hawser.TxnID{Namespace: agent.Namespace, ID: string(value)})
		if err != nil {
			return false, err
		}
		for _, p := range t.Participants {
			if p.Agent == agent && p.Vote == hawser.VoteNone && p.Reason != reason {
				reports = append(reports, &ReportFailure{ID: t.ID, Agent: agent, Reason: reason, Fence: fence, Attempt: attemptOf(&t.TxnRecord)})
			}
		}
		return len(reports) < limit, nil
	})
	return reports, err
}
