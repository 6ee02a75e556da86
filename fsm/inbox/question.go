// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package inbox

import (
	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// A blocking question is the only message of its session, and every retry of the asking step derives the same
// session. Normally the session shows whether the question was sent. After a delete or a rollback to a
// cut it may be wrong, and the inboxes decide: the question counts as sent exactly if the recipient has
// it, or the asker has its answer.

// labelAnswers marks an answer. Its value is the id of the question.
const labelAnswers = "hawser.answers"

// maxRecent limits the search for an answer that has arrived since the asker read its inbox, which it does
// before each question. It is part of [table.Level7].
const maxRecent = 100

// isQuestion reports whether an agent sends s and waits for the answer.
func (s *SendMessage) isQuestion() bool {
	return s.From != "" && s.Labels[hawser.LabelAnswerTo] == s.From && s.ID.Sequence == 1
}

// isDropped reports whether an operator has dropped the session's question or its answer. Such a session
// has no recipient.
func (s *sessionRecord) isDropped() bool { return s.sequence == 1 && s.agent == "" }

// isInDoubt reports whether the session of question s may disagree with the inboxes.
func (c Inboxes) isInDoubt(s *SendMessage, session *sessionRecord) (bool, error) {
	asker, err := c.inbox(s.sender())
	switch {
	case err != nil:
		return false, err
	case session.sequence == 0:
		return c.mayPrecedeSession(s, asker)
	case asker.reset > session.revision:
		return true, nil
	case session.isDropped(): // once the asker has seen the failure, it can ask again
		return session.ended, nil
	case session.ended: // the asker has stopped waiting
		return false, nil
	}
	for _, id := range []hawser.AgentID{s.Agent, s.sender()} {
		if a, err := c.Agent(id); err != nil || a.Deleted >= session.sent {
			return true, err
		}
	}
	recipient, err := c.inbox(s.Agent) // after a purge, only the floor shows the delete
	return recipient.reset > session.revision || session.number <= recipient.floor, err
}

// mayPrecedeSession reports whether a question with a new session may have been sent in an earlier one,
// which has expired or ended.
func (c Inboxes) mayPrecedeSession(s *SendMessage, asker inboxRecord) (bool, error) {
	pending, err := c.Backlog(s.Agent)
	if err != nil {
		return false, err
	}
	isAnswered, err := c.hasAnswer(s, asker.last-min(asker.last, maxRecent))
	switch {
	case err != nil:
		return false, err
	case isAnswered, pending.Count > 0 && c.State.Time-pending.OldestSent >= sessionTime:
		return true, nil
	case asker.reset == 0:
		return false, nil
	}
	return c.mayBeAtCut(s.sender())
}

// mayBeAtCut reports whether an agent may not have saved since a rollback to a cut. Its questions then
// have the ids that they had before, although their sessions have ended.
func (c Inboxes) mayBeAtCut(id hawser.AgentID) (bool, error) {
	a, err := c.Agent(id)
	if err != nil || a.Live == 0 {
		return false, err
	}
	head, err := c.Record(id, a.Live)
	if err != nil || head == nil {
		return false, table.DamagedOr(err, "record", id, a.Live)
	}
	return head.Resumes != 0 || head.Txn != "", nil
}

// findQuestion searches the inboxes for question s and its answer. number is 0 unless it finds the question.
func (c Inboxes) findQuestion(s *SendMessage) (number uint64, isFound bool, err error) {
	err = c.scanPending(s.Agent, 0, func(m numbered) bool {
		if m.id == s.ID {
			number, isFound = m.number, true
		}
		return !isFound
	})
	if err != nil || isFound {
		return number, isFound, err
	}
	isFound, err = c.hasAnswer(s, 0)
	return 0, isFound, err
}

// hasAnswer reports whether the answer to question s is pending, with a number above after.
func (c Inboxes) hasAnswer(s *SendMessage, after uint64) (isFound bool, err error) {
	id := s.ID.String()
	err = c.scanPending(s.sender(), after, func(m numbered) bool {
		isFound = m.labels[labelAnswers] == id
		return !isFound
	})
	return isFound, err
}

// needsRenewal reports whether the session of a waiting question has used up half of its time. Without
// the session, a question that its recipient has consumed would count as missing.
func (c Inboxes) needsRenewal(session *sessionRecord) bool {
	isWaiting := session != nil && session.sequence == 1 && !session.ended
	return c.State.Level >= table.Level7 && isWaiting && c.State.Time-session.touched > sessionTime/2
}

// reconcile corrects the session of a question that is about to be sent, so that the usual rules of
// sessions deliver the question exactly if it is missing.
func (c Inboxes) reconcile(s *SendMessage, session *sessionRecord, digest hawser.Hash) (refusal, err error) {
	if c.State.Level < table.Level7 || !s.isQuestion() || session == nil {
		return nil, nil
	}
	if session.sequence > 1 || session.sequence == 1 && session.digest != digest {
		return nil, nil // the session has other messages
	}
	isInDoubt, err := c.isInDoubt(s, session)
	switch {
	case err != nil:
		return nil, err
	case !isInDoubt && session.isDropped():
		return droppedError(s), nil
	case !isInDoubt:
		if c.needsRenewal(session) {
			session.touched = c.State.Time
			c.putSession(s.Agent.Namespace, s.ID.Session, session)
		}
		return nil, nil
	}
	if _, refusal, err := c.sentFrom(s); err != nil || refusal != nil {
		return refusal, err
	}
	if session.ended { // the asker begins a new wait
		session.timeoutEnd, session.timeoutFence = 0, 0
	}
	number, isFound, err := c.findQuestion(s)
	if session.sequence, session.ended = 0, false; err == nil && isFound {
		c.recordSent(s, session, digest, number)
	}
	return nil, err
}

// CheckQuestion reports whether the asker of a sent question should keep waiting. The error matches
// hawser.ErrMessageGone if the question must be sent again, and hawser.ErrRefused if it will get no answer.
func (c Inboxes) CheckQuestion(s *SendMessage) error {
	if err := s.check(); err != nil {
		return err
	}
	if !s.isQuestion() {
		return table.Invalid("ask", "only a question can be checked")
	}
	session, err := c.session(s.Agent.Namespace, s.ID.Session)
	isInDoubt := session == nil || session.sequence == 0
	if !isInDoubt {
		isInDoubt, err = c.isInDoubt(s, session)
	}
	switch {
	case err != nil:
		return err
	case !isInDoubt && session.isDropped():
		return droppedError(s)
	case c.needsRenewal(session):
		return hawser.Errorf(hawser.CodeMessageGone, "ask", s.Agent.String(), "the question's session is about to expire; send the question again to renew it")
	case !isInDoubt:
		return c.checkOpen(s, session.number)
	}
	switch number, isFound, err := c.findQuestion(s); {
	case err != nil:
		return err
	case isFound:
		return c.checkOpen(s, number)
	case session != nil && c.State.Level < table.Level7: // the session would suppress the question
		return hawser.Errorf(hawser.CodeRefused, "ask", s.Agent.String(), "the question was deleted with the agent; ask again")
	}
	return hawser.Errorf(hawser.CodeMessageGone, "ask", s.Agent.String(), "the agent no longer has the question; send it again")
}

// checkOpen returns an error if the question with the given number counts as withdrawn, although its asker
// still waits.
func (c Inboxes) checkOpen(s *SendMessage, number uint64) error {
	if m, err := c.givenUp(s, number); err != nil || m == nil {
		return err
	}
	return hawser.Errorf(hawser.CodeMessageGone, "ask", s.Agent.String(), "the question was withdrawn; send it again to reopen it")
}

func droppedError(s *SendMessage) error {
	return hawser.Errorf(hawser.CodeRefused, "ask", s.Agent.String(), "an operator has dropped the question or its answer; the audit log has the reason")
}

// failQuestion makes a question fail whose message or answer an operator is dropping. It ignores other
// messages.
func (c Inboxes) failQuestion(id hawser.AgentID, number uint64) error {
	m, err := c.message(id, number)
	if err != nil || m == nil || c.State.Level < table.Level7 {
		return err
	}
	question, recipient := m.id, id.Name
	if m.labels[hawser.LabelAnswerTo] == "" {
		question, _ = hawser.ParseMessageID(m.labels[labelAnswers]) // zero for other messages
		recipient = m.from
	}
	if question.Sequence != 1 {
		return nil
	}
	session, err := c.session(id.Namespace, question.Session)
	if err != nil || session == nil || session.sequence != 1 || session.agent != recipient {
		return err
	}
	session.agent, session.revision = "", c.State.Revision
	c.putSession(id.Namespace, question.Session, session)
	return nil
}
