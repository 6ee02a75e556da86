// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package inbox

import (
	"bytes"
	"errors"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// Page is a page of an agent's inbox.
type Page struct {
	// Messages are in order, the oldest first.
	Messages []hawser.Message
	// More is set if the inbox has messages after these.
	More bool
	// Count and Bytes are the totals of the whole inbox.
	Count, Bytes uint64
	// RolledBack is the revision of the agent's last rollback to a cut, or 0.
	RolledBack uint64
	// Searched is the number up to which the page covers the inbox. The next page begins after it.
	Searched uint64
}

// List returns the messages of an agent whose numbers are greater than after. It returns at most
// limit messages and size bytes, but at least one message if there is any. An agent that does not
// exist has no messages. A withdrawn question has [hawser.LabelWithdrawn].
func (c Inboxes) List(id hawser.AgentID, after uint64, limit, size int) (Page, error) {
	return c.list(id, after, limit, size, false)
}

// ListAnswers is like [Inboxes.List], but returns only the answers to the agent's questions. It reads all
// messages between them.
func (c Inboxes) ListAnswers(id hawser.AgentID, after uint64, limit, size int) (Page, error) {
	return c.list(id, after, limit, size, true)
}

func (c Inboxes) list(id hawser.AgentID, after uint64, limit, size int, onlyAnswers bool) (Page, error) {
	if !table.ValidAgent(id) {
		return Page{}, table.Invalid("inbox", "invalid agent name")
	}
	if c.State.Importing {
		return Page{}, table.ErrImporting()
	}
	box, err := c.inbox(id)
	if err != nil {
		return Page{}, err
	}
	in := Page{Count: box.count, Bytes: box.bytes, RolledBack: box.reset, Searched: max(after, box.last)}
	if box.count == 0 || after >= box.last {
		return in, nil
	}
	askers := c.askers(id.Namespace)
	err = c.Scan(messageKey(id, max(box.first, after+1)), messageKey(id, box.last+1), func(key, value []byte) (bool, error) {
		if onlyAnswers && !bytes.Contains(value, []byte(labelAnswers)) { // far cheaper than decoding the message
			return true, nil
		}
		number, ok := messageNumber(key)
		m, err := table.Parse[messageRecord](bytes.Clone(value))
		if err != nil || !ok {
			return false, table.DamagedKey("message", id, number)
		}
		if onlyAnswers && m.labels[labelAnswers] == "" {
			return true, nil
		}
		if size -= int(m.size()); len(in.Messages) > 0 && (len(in.Messages) >= limit || size < 0) {
			in.More, in.Searched = true, number-1
			return false, nil
		}
		message, err := askers.show(m, id, number)
		in.Messages = append(in.Messages, message)
		return true, err
	})
	return in, err
}

// RolledBack returns [Page].RolledBack of an agent's inbox.
func (c Inboxes) RolledBack(id hawser.AgentID) (uint64, error) {
	box, _, err := c.storedInbox(id)
	return box.reset, err
}

// OpenQuestions is the result of [Inboxes.OpenQuestions].
type OpenQuestions struct {
	Messages []hawser.Message
	// Read counts the messages that were read, and Withdrawn the withdrawn questions among them.
	Read, Withdrawn int
}

// OpenQuestions returns up to limit questions of an inbox that somebody awaits. From [table.Level11] on,
// a finished agent has none. The search ends after the given number and size of messages. Withdrawn questions
// do not count, because they would hide the later ones.
func (c Inboxes) OpenQuestions(id hawser.AgentID, limit, messages, size int) (found OpenQuestions, err error) {
	if box, _, err := c.storedInbox(id); err != nil || box.count == 0 {
		return found, err
	}
	askers := c.askers(id.Namespace)
	recipient, err := askers.get(id.Name)
	if err != nil {
		return found, err
	}
	if c.State.Level >= table.Level11 && recipient.head != nil && recipient.head.HasFinished() {
		return found, nil
	}
	scanErr := c.scanPending(id, 0, func(m numbered) bool {
		found.Read++
		var reason string
		if reason, err = askers.withdrawal(m.messageRecord); err != nil || reason != "" {
			found.Withdrawn++
			return err == nil
		}
		if m.labels[hawser.LabelAnswerTo] != "" {
			m.payload = bytes.Clone(m.payload)
			found.Messages = append(found.Messages, m.message(id, m.number))
		}
		size -= int(m.size())
		return len(found.Messages) < limit && found.Read-found.Withdrawn < messages && size > 0
	})
	return found, errors.Join(err, scanErr)
}

// ExpiredSessions lists up to limit sessions that [ExpireSessions] would remove at cluster time
// now. It scans all sessions.
func (c Inboxes) ExpiredSessions(now time.Time, limit int) ([]SessionRef, error) {
	var refs []SessionRef
	err := c.Scan([]byte{table.PrefixSession}, []byte{table.PrefixSession + 1}, func(key, value []byte) (bool, error) {
		ref, ok := splitSessionKey(key)
		if !ok {
			return false, table.Damaged("session", table.ErrMalformed)
		}
		if ref.Session.IsZero() { // this key holds a session counter, not a session
			return true, nil
		}
		s, err := table.Parse[sessionRecord](value)
		if err != nil {
			return false, table.Damaged("session "+ref.Session.String(), err)
		}
		if s.isExpired(now.UnixNano()) {
			refs = append(refs, ref)
		}
		return len(refs) < limit, nil
	})
	return refs, err
}

// SessionsOf lists up to limit sessions that an identity has open in a namespace. An empty owner
// selects the sessions opened without an identity.
func (c Inboxes) SessionsOf(namespace, owner string, limit int) (ids []hawser.SessionID, err error) {
	err = c.scanSessions(namespace, func(id hawser.SessionID, s *sessionRecord) bool {
		if s.owner == owner && !s.ended && !s.evicted {
			ids = append(ids, id)
		}
		return len(ids) < limit
	})
	return ids, err
}

// scanSessions yields the sessions of a namespace in a view, until yield returns false.
func (c Inboxes) scanSessions(namespace string, yield func(hawser.SessionID, *sessionRecord) bool) error {
	lower := append(sessionsKey(namespace), 0)
	return c.Scan(lower, table.KeyAfter(lower), func(key, value []byte) (bool, error) {
		ref, ok := splitSessionKey(key)
		s, err := table.Parse[sessionRecord](value)
		if !ok || err != nil {
			return false, table.Damaged("session "+ref.Session.String(), table.ErrMalformed)
		}
		return yield(ref.Session, s), nil
	})
}

// IsQuestion reports whether a stored message expects an answer. It also returns true for a damaged
// message, so that [Inboxes.List] reports the damage.
func IsQuestion(stored []byte) bool {
	m, err := table.Parse[messageRecord](stored)
	return err != nil || m.labels[hawser.LabelAnswerTo] != ""
}
