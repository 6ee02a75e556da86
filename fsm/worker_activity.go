// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"math"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/inbox"
	"github.com/hawserdb/hawser/fsm/queue"
	"github.com/hawserdb/hawser/fsm/table"
)

// WorkerActivity describes the work of all workers at cluster time now, for a test clock. It reads every
// message, so it suits only tests.
//
// A step that waits for the answer of an agent without an owner does not count as running. An agent in no
// queue counts as due and unattended if it has an input and no owner, because its worker may not have
// registered the prefix yet. An input is a message that no agent has sent, and that is not a question.
func (v *View) WorkerActivity(now time.Time) (queue.Activity, error) {
	recipients, _, err := v.withInbox([]byte{table.PrefixInbox}, math.MaxInt)
	if err != nil {
		return queue.Activity{}, err
	}
	tx := v.Tx()
	index := queue.Index{Tx: tx}
	isAsking := map[hawser.AgentID]bool{}
	var unserved hawser.AgentID
	for _, id := range recipients {
		a, err := tx.Agent(id)
		if err != nil {
			return queue.Activity{}, err
		}
		if a.Busy {
			continue
		}
		page, err := inbox.Inboxes{Tx: tx}.List(id, 0, math.MaxInt, math.MaxInt)
		if err != nil {
			return queue.Activity{}, err
		}
		isUnserved, err := index.IsUnserved(a)
		if err != nil {
			return queue.Activity{}, err
		}
		for _, m := range page.Messages {
			if blocksAsker(m) {
				isAsking[m.From.Agent] = true
			}
			if isUnserved && isInput(m) {
				unserved = id
			}
		}
	}
	activity, err := index.Activity(now, isAsking)
	if !unserved.IsZero() && !activity.Unattended {
		activity.Due, activity.Unattended = unserved, true
	}
	return activity, err
}

// blocksAsker reports whether m is a question whose answer a step waits for.
func blocksAsker(m hawser.Message) bool {
	isFromStep := !m.From.IsZero() && m.Labels[hawser.LabelAnswerTo] == m.From.Agent.Name
	return isFromStep && m.Labels[hawser.LabelQuestion] == "" && m.Withdrawn() == ""
}

func isInput(m hawser.Message) bool {
	return m.From.IsZero() && m.Labels[hawser.LabelAnswerTo] == ""
}
