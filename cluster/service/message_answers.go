// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"sync"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/inbox"
)

const (
	// minMarkedInbox is the number of messages from which an inbox gets an [answerMark].
	minMarkedInbox = 16
	// maxAnswerMarks is the max number of marks on a node.
	maxAnswerMarks = 16_384
)

// answerMark records that an inbox has no answer up to a message number. That remains true until a rollback
// to a cut or a restore, because all other commands add only messages with higher numbers.
type answerMark struct {
	number uint64
	// revision is the revision from which the mark holds.
	revision   hawser.Revision
	generation hawser.Generation
	rolledBack uint64
}

// answerMarks lets a node read each waiting message once, however often the recipient searches for answers.
// The zero value is ready to use. It is safe for concurrent use.
type answerMarks struct {
	mu    sync.Mutex
	marks map[hawser.AgentID]answerMark
}

// list is like [inbox.Inboxes.ListAnswers].
func (a *answerMarks) list(view *fsm.View, agent hawser.AgentID, after uint64, limit, size int) (inbox.Page, error) {
	inboxes, info := view.Inboxes(), view.Info()
	rolledBack, err := inboxes.RolledBack(agent)
	if err != nil {
		return inbox.Page{}, err
	}
	mark := a.get(agent)
	if mark.generation != info.Generation || mark.rolledBack != rolledBack || mark.revision > info.Revision {
		mark = answerMark{generation: info.Generation, rolledBack: rolledBack}
	}
	page, err := inboxes.ListAnswers(agent, max(after, mark.number), limit, size)
	if err != nil || after > mark.number || page.Count < minMarkedInbox {
		return page, err
	}
	mark.number, mark.revision = page.Searched, info.Revision
	if len(page.Messages) > 0 {
		mark.number = page.Messages[0].Number - 1
	}
	a.put(agent, mark)
	return page, nil
}

func (a *answerMarks) get(agent hawser.AgentID) answerMark {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.marks[agent]
}

func (a *answerMarks) put(agent hawser.AgentID, mark answerMark) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.marks == nil {
		a.marks = map[hawser.AgentID]answerMark{}
	}
	delete(a.marks, agent)
	for other := range a.marks { // evict an arbitrary mark
		if len(a.marks) < maxAnswerMarks {
			break
		}
		delete(a.marks, other)
	}
	a.marks[agent] = mark
}
