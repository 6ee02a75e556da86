// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package inbox

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// These values are part of [table.Level8] and must not change.
const (
	// evictableAfter is the idle time after which a session can be evicted. It is at least
	// maxOpening, so a late [OpenSession] cannot reopen such a session.
	evictableAfter = int64(time.Hour)
	// maxEvictSessions limits the sessions of one [EvictSessions].
	maxEvictSessions = 256
	// evictedDeadline is the deadline that marks an evicted session in an archive.
	evictedDeadline = math.MaxInt64
)

// EvictSessions frees capacity if Owner has reached the limit on sessions. It evicts those of the
// listed sessions that have expired, or have been idle for an hour without an open question.
// Result.Pruned counts them. The revision does not change.
//
// An evicted session accepts no more messages. Its record stays until the session would have
// expired: over HTTP the first message opens its session, so a retry would otherwise be delivered
// again. A full pool can be evicted once per hour, which bounds these records.
type EvictSessions struct {
	Namespace string
	// Owner is as in [OpenSession].
	Owner    string
	Sessions []hawser.SessionID
}

// Fields implements [table.Record].
func (e *EvictSessions) Fields(f *table.Fields) {
	f.String(&e.Namespace, &e.Owner)
	for i := range table.Items(f, len(hawser.SessionID{}), &e.Sessions) {
		f.Raw(e.Sessions[i][:])
	}
}

// Apply evicts the sessions.
func (e *EvictSessions) Apply(tx *table.Tx) (table.Result, error) {
	c := Inboxes{tx}
	if !table.ValidPart(e.Namespace) || len(e.Sessions) > maxEvictSessions {
		return c.Refuse(table.Invalid("evict sessions", fmt.Sprintf("invalid namespace, or more than %d sessions", maxEvictSessions)))
	}
	res := c.Result()
	if isFull, err := c.IsFull(e.Namespace, e.Owner); err != nil || !isFull {
		return res, err
	}
	pool := c.poolOf(e.Namespace, e.Owner)
	for _, id := range e.Sessions {
		s, err := c.session(e.Namespace, id)
		if err != nil {
			return table.Result{}, err
		}
		if s == nil || !s.isEvictable(c.State.Time) || s.pool(e.Namespace) != pool {
			continue
		}
		if err := c.evict(e.Namespace, id, s); err != nil {
			return table.Result{}, err
		}
		res.Pruned++
	}
	return res, nil
}

func (c Inboxes) evict(namespace string, id hawser.SessionID, s *sessionRecord) error {
	if s.sequence == 0 || s.isExpired(c.State.Time) { // no retry needs the record
		return c.dropSession(namespace, id, s)
	}
	s.evicted = true
	c.putSession(namespace, id, s)
	return c.countSessions(s.pool(namespace), -1)
}

// poolOf returns the pool in which a new session of owner counts.
func (c Inboxes) poolOf(namespace, owner string) string {
	s := sessionRecord{owner: owner, inOwnerPool: c.usesOwnerPool(owner)}
	return s.pool(namespace)
}

// IsFull reports whether owner has reached the limit on sessions in a namespace.
func (c Inboxes) IsFull(namespace, owner string) (bool, error) {
	n, err := c.sessions(c.poolOf(namespace, owner))
	return n >= maxSessions, err
}

func (s *sessionRecord) isEvictable(now int64) bool {
	isIdle := !s.asks && now-s.touched >= evictableAfter
	return !s.evicted && (isIdle || s.isExpired(now))
}

// Evictable lists the sessions for an [EvictSessions] at cluster time now: the expired ones, and
// then those that have been idle for longest. It scans all sessions of the namespace.
func (c Inboxes) Evictable(namespace, owner string, now time.Time) ([]hawser.SessionID, error) {
	type candidate struct {
		id      hawser.SessionID
		touched int64
	}
	var found []candidate
	pool := c.poolOf(namespace, owner)
	err := c.scanSessions(namespace, func(id hawser.SessionID, s *sessionRecord) bool {
		switch {
		case !s.isEvictable(now.UnixNano()) || s.pool(namespace) != pool:
		case s.isExpired(now.UnixNano()):
			found = append(found, candidate{id, 0})
		default:
			found = append(found, candidate{id, s.touched})
		}
		return true
	})
	slices.SortFunc(found, func(a, b candidate) int { return cmp.Compare(a.touched, b.touched) })
	ids := make([]hawser.SessionID, min(len(found), maxEvictSessions))
	for i := range ids {
		ids[i] = found[i].id
	}
	return ids, err
}

// expectsAnswer is like isQuestion, but includes the questions of clients that name no sender.
func (s *SendMessage) expectsAnswer() bool {
	return s.ID.Sequence == 1 && s.Labels[hawser.LabelAnswerTo] != ""
}

// rejects reports whether s was evicted, and m is a new message or a retry of the last one. A
// question keeps working, because the field asks is missing after an upgrade or a restore.
func (s *sessionRecord) rejects(m *SendMessage, digest hawser.Hash) bool {
	if !s.evicted || m.expectsAnswer() {
		return false
	}
	return m.ID.Sequence > s.sequence || (m.ID.Sequence == s.sequence && digest == s.digest)
}

func evictedError(m *SendMessage, s *sessionRecord) error {
	const cause = "the idle session was evicted at the limit on senders"
	if m.ID.Sequence > s.sequence {
		return hawser.Errorf(hawser.CodeRequestExpired, "send", m.ID.Session.String(),
			"%s; message %d was not sent, so send it in a new session", cause, m.ID.Sequence)
	}
	// After request_expired, an older Go client would send the caller's next retry in a new session.
	return hawser.Errorf(hawser.CodeRefused, "send", m.ID.Session.String(),
		"%s; message %d was delivered earlier, so do not send it again", cause, m.ID.Sequence).WithReason(hawser.ReasonSessionEvicted)
}
