// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package inbox

import (
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// From [table.Level11] on, the session of a blocking question keeps the end of the asker's timeout. The
// next owner continues that timeout, unless the asker has reported that it ended.

// maxTimeout limits [SendMessage].Timeout, so that no time overflows. It is part of [table.Level11].
const maxTimeout = int64(50 * 365 * 24 * time.Hour)

// holds reports whether the question m is the message of a session, which may be nil.
func (s *sessionRecord) holds(m *SendMessage, digest hawser.Hash) bool {
	return s != nil && m.isQuestion() && s.sequence == 1 && s.digest == digest
}

// startTimeout starts the timeout of s, unless that of an earlier owner is running. The caller stores the
// session.
func (c Inboxes) startTimeout(s *SendMessage, session *sessionRecord) {
	if s.Timeout > 0 && (session.timeoutEnd == 0 || session.timeoutFence == s.Fence) {
		session.timeoutEnd, session.timeoutFence = c.State.Time+min(s.Timeout, maxTimeout), s.Fence
	}
}

// timeLeft returns how long the sender of s should wait for the answer, if s has a timeout.
func (c Inboxes) timeLeft(s *SendMessage, session *sessionRecord) time.Duration {
	if session.timeoutEnd == 0 {
		return time.Duration(s.Timeout)
	}
	return time.Duration(max(min(session.timeoutEnd-c.State.Time, s.Timeout), 0))
}

// endTimeout applies a [SendMessage] with TimedOut.
func (c Inboxes) endTimeout(s *SendMessage, session *sessionRecord, digest hawser.Hash) (table.Result, error) {
	if _, refusal, err := c.sentFrom(s); err != nil || refusal != nil {
		return c.RefuseOr(refusal, err)
	}
	if !session.holds(s, digest) {
		return c.sentBefore(s, &sessionRecord{}), nil
	}
	session.timeoutEnd, session.timeoutFence = 0, 0
	c.putSession(s.Agent.Namespace, s.ID.Session, session)
	return c.sentBefore(s, session), nil
}

// resumeWait handles a question that its asker's owner sends again. It starts the timeout, and opens the
// question again if it counts as withdrawn.
func (c Inboxes) resumeWait(s *SendMessage, session *sessionRecord, digest hawser.Hash) error {
	if c.State.Level < table.Level11 || !session.holds(s, digest) {
		return nil
	}
	version, refusal, err := c.sentFrom(s)
	if err != nil || refusal != nil {
		return err // a former owner's retry succeeds, and changes nothing
	}
	if s.Timeout > 0 {
		c.startTimeout(s, session)
		c.putSession(s.Agent.Namespace, s.ID.Session, session)
	}
	m, err := c.givenUp(s, session.number)
	if err != nil || m == nil || version == 0 {
		return err
	}
	c.Revise()
	m.from, m.version = s.From, version
	c.PutListed(messageKey(s.Agent, session.number), table.Encode(nil, m))
	return nil
}
