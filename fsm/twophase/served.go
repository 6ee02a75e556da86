// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package twophase

import (
	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/queue"
)

const reasonServed = "it is under a served prefix, and served agents cannot vote; send it a message from a step instead, or run it with an owner that votes"

// ExplainServed gives a reason to each served participant that let a transaction time out. The reason is
// not stored. The transaction is not refused at its start, because another owner may claim the agent and vote.
func (c Txns) ExplainServed(info *hawser.TxnInfo) error {
	if info.State != hawser.TxnAborted || info.DecidedAt.Before(info.DeadlineAt) {
		return nil
	}
	for i := range info.Participants {
		p := &info.Participants[i]
		if p.Vote != hawser.VoteNone || p.Reason != "" {
			continue
		}
		isServed, err := queue.Index{Tx: c.Tx}.IsServed(p.Agent)
		if err != nil {
			return err
		}
		if isServed {
			p.Reason = reasonServed
		}
	}
	return nil
}
