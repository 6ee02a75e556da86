// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package inbox

import (
	"bytes"
	"fmt"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// These limits are part of [table.Level1] and must not change.
const (
	// maxSessions limits the sessions of one owner in a namespace, or those without an owner; see
	// [sessionRecord.pool].
	maxSessions = 10_000
	sessionTime = int64(24 * time.Hour)
	// maxOpening limits how far in the future [OpenSession].Deadline may be.
	maxOpening        = int64(time.Hour)
	maxExpireSessions = 512
)

// OpenSession opens a session, in which a sender numbers its messages. It is idempotent and does
// not change the revision.
type OpenSession struct {
	Namespace string
	Session   hawser.SessionID
	// Instance is the process that opens the session.
	Instance string
	// Deadline is machine time in Unix nanoseconds, fixed at the first attempt. An attempt after
	// the deadline is rejected. Otherwise a late retry could reopen a finished session, and its
	// messages would be sent twice.
	Deadline   int64
	Generation uint64
	// Owner is the identity that opens the session, or empty. No other identity can send in it.
	Owner string
}

// CloseSession ends a session, if it exists. It does not change the revision.
type CloseSession struct {
	Namespace  string
	Session    hawser.SessionID
	Generation uint64
}

// SessionRef names a session.
type SessionRef struct {
	Namespace string
	Session   hawser.SessionID
}

// ExpireSessions removes the listed sessions that are closed and past their open deadline, or that
// have been idle for a day of machine time. It ignores the others. Result.Pruned counts the removed
// sessions. The revision does not change.
type ExpireSessions struct {
	Sessions []SessionRef
}

// Fields implements [table.Record].
func (o *OpenSession) Fields(f *table.Fields) {
	f.String(&o.Namespace)
	f.Raw(o.Session[:])
	f.String(&o.Instance)
	f.Int63(&o.Deadline)
	f.Uint(&o.Generation)
	if f.More(o.Owner != "") {
		f.String(&o.Owner)
		f.Check(o.Owner != "")
	}
}

// Traits implements fsm.Treated.
func (o *OpenSession) Traits() table.Traits { return table.Traits{Grows: true} }

// FieldLevel returns the feature level of the newest field that is set.
func (o *OpenSession) FieldLevel() uint32 {
	if o.Owner != "" {
		return table.Level2
	}
	return 0
}

// Fields implements [table.Record].
func (o *CloseSession) Fields(f *table.Fields) {
	f.String(&o.Namespace)
	f.Raw(o.Session[:])
	f.Uint(&o.Generation)
}

// Traits implements fsm.Treated.
func (o *CloseSession) Traits() table.Traits {
	return table.Traits{Session: &o.Session, Namespace: o.Namespace, AnySession: true}
}

// Fields implements [table.Record].
func (e *ExpireSessions) Fields(f *table.Fields) {
	for i := range table.Items(f, 17, &e.Sessions) {
		f.String(&e.Sessions[i].Namespace)
		f.Raw(e.Sessions[i].Session[:])
	}
}

// sessionRecord is the stored form of a session.
type sessionRecord struct {
	instance string
	// deadline is the deadline of the OpenSession, and touched is the time of the last use.
	deadline, touched int64
	ended             bool
	// sequence is the number of the last message, or 0, and digest identifies that message. The
	// remaining fields are the result of sending it.
	sequence         uint64
	digest           hawser.Hash
	agent            string
	number, revision uint64
	sent             int64
	// owner is the identity that opened the session, or empty.
	owner string
	// inOwnerPool is set if the session counts toward its owner's session limit instead of the
	// namespace's. It is stored from [table.Level3] on.
	inOwnerPool bool
	// evicted is set if the session counts toward no limit; see [EvictSessions]. asks is set if its
	// last message is a question. Both are stored from [table.Level8] on.
	evicted, asks bool
	// timeoutEnd is the time at which the asker of a question stops waiting, or 0. timeoutFence is the token
	// of the claim that has started the timeout. Both are stored from [table.Level11] on.
	timeoutEnd   int64
	timeoutFence uint64
}

// Fields implements [table.Record].
func (s *sessionRecord) Fields(f *table.Fields) {
	f.Format()
	f.String(&s.instance)
	isTimed := s.timeoutEnd != 0
	if table.Flags(f, &s.ended, &s.evicted, &s.asks, &isTimed); isTimed {
		f.Int63(&s.timeoutEnd)
		f.Uint(&s.timeoutFence)
		f.Check(s.timeoutEnd != 0)
	}
	f.Raw(s.digest[:])
	f.Int63(&s.deadline, &s.touched)
	f.Uint(&s.sequence, &s.number, &s.revision)
	f.Int63(&s.sent)
	f.String(&s.agent)
	if f.More(s.owner != "") {
		f.String(&s.owner)
		f.Check(s.owner != "")
		if f.More(s.inOwnerPool) {
			f.Bool(&s.inOwnerPool)
			f.Check(s.inOwnerPool)
		}
	}
}

// usesOwnerPool reports whether a new session counts toward its owner's session limit instead of
// the namespace's.
func (c Inboxes) usesOwnerPool(owner string) bool {
	return c.State.Level >= table.Level3 && table.ValidPart(owner)
}

// pool returns the name of the group in which s counts toward the session limit. Each owner has one
// pool per namespace. Sessions without an owner, and sessions from before [table.Level3], count in
// the pool of the namespace.
func (s *sessionRecord) pool(namespace string) string {
	if s.inOwnerPool {
		return namespace + "\x01" + s.owner
	}
	return namespace
}

// isExpired reports whether the session can be removed.
func (s *sessionRecord) isExpired(now int64) bool {
	return s.ended && now >= s.deadline || now-s.touched >= sessionTime
}

// sessionsKey returns the key of the session counter for a namespace, or for one owner in a
// namespace; see [sessionRecord.pool].
func sessionsKey(pool string) []byte { return append([]byte{table.PrefixSession}, pool...) }

func sessionKey(namespace string, id hawser.SessionID) []byte {
	return append(append(sessionsKey(namespace), 0), id[:]...)
}

// splitSessionKey is the inverse of sessionKey. For a sessionsKey it returns a zero session.
func splitSessionKey(key []byte) (ref SessionRef, ok bool) {
	namespace, id, isSession := bytes.Cut(key[1:], []byte{0})
	ref.Namespace = string(namespace)
	if !isSession {
		return ref, true
	}
	if len(id) != len(ref.Session) {
		return ref, false
	}
	ref.Session = hawser.SessionID(id)
	return ref, true
}

// OwnerOf returns the identity that opened a session. It returns "" if the session has no owner or
// does not exist.
func (c Inboxes) OwnerOf(namespace string, id hawser.SessionID) (string, error) {
	s, err := c.session(namespace, id)
	if s == nil {
		return "", err
	}
	return s.owner, err
}

// session returns a stored session, or nil if it does not exist.
func (c Inboxes) session(namespace string, id hawser.SessionID) (*sessionRecord, error) {
	value, err := c.Get(sessionKey(namespace, id))
	if err != nil || value == nil {
		return nil, err
	}
	s, err := table.Parse[sessionRecord](value)
	if err != nil {
		return nil, table.Damaged("session "+id.String(), err)
	}
	return s, nil
}

func (c Inboxes) putSession(namespace string, id hawser.SessionID, s *sessionRecord) {
	c.Put(sessionKey(namespace, id), table.Encode(nil, s))
}

func (c Inboxes) dropSession(namespace string, id hawser.SessionID, s *sessionRecord) error {
	c.Drop(sessionKey(namespace, id))
	if s.evicted {
		return nil
	}
	return c.countSessions(s.pool(namespace), -1)
}

func (c Inboxes) sessions(pool string) (uint64, error) {
	value, err := c.Get(sessionsKey(pool))
	if err != nil || value == nil {
		return 0, err
	}
	n, err := table.Parse[countRecord](value) // countRecord is the encoding of any single stored number, including a session counter
	if err != nil {
		err = table.Damaged(fmt.Sprintf("number of sessions of %q", pool), err)
	}
	return n.n, err
}

func (c Inboxes) countSessions(pool string, change int64) error {
	n, err := c.sessions(pool)
	if err != nil {
		return err
	}
	if n += uint64(change); n == 0 {
		c.Drop(sessionsKey(pool))
		return nil
	}
	c.Put(sessionsKey(pool), table.Encode(nil, &countRecord{n}))
	return nil
}

// Apply opens a session. It checks, in this order: fields, generation, retry, deadline, limits.
func (o *OpenSession) Apply(tx *table.Tx) (table.Result, error) {
	c := Inboxes{tx}
	if !table.ValidPart(o.Namespace) || o.Session.IsZero() || len(o.Instance) > table.MaxKeyPart || len(o.Owner) > table.MaxKeyPart {
		return c.Refuse(table.Invalid("open session", "invalid session id, namespace or instance"))
	}
	if g := o.Generation; g != 0 && g != c.State.Generation {
		return c.Refuse(table.OtherGeneration("open session", o.Session.String(), g, c.State.Generation))
	}
	s, err := c.session(o.Namespace, o.Session)
	switch {
	case err != nil:
		return table.Result{}, err
	case s != nil && s.ended:
		return c.Refuse(hawser.Errorf(hawser.CodeRequestExpired, "open session", o.Session.String(), "the session was closed"))
	case s != nil:
		res := c.Result()
		res.Repeated = true
		return res, nil
	case c.State.Time >= o.Deadline:
		return c.Refuse(hawser.Errorf(hawser.CodeRequestExpired, "open session", o.Session.String(), "the request arrived after its deadline"))
	case o.Deadline > c.State.Time+maxOpening:
		return c.Refuse(hawser.Errorf(hawser.CodeInvalid, "open session", o.Session.String(), "the deadline is more than %s in the future", time.Duration(maxOpening)))
	}
	s = &sessionRecord{instance: o.Instance, owner: o.Owner, inOwnerPool: c.usesOwnerPool(o.Owner), deadline: o.Deadline, touched: c.State.Time}
	n, err := c.sessions(s.pool(o.Namespace))
	if err != nil {
		return table.Result{}, err
	}
	if n >= maxSessions && s.inOwnerPool {
		return c.Refuse(hawser.Errorf(hawser.CodeOverloaded, "open session", o.Session.String(),
			"%s has %d sender sessions in the namespace; reuse one session for many messages, and close it afterwards. An administrator can end all sessions: %s", o.Owner, n, hawser.Suggest("hawser message end-sessions", []string{o.Owner}, "--namespace", o.Namespace)))
	}
	if n >= maxSessions {
		return c.Refuse(hawser.Errorf(hawser.CodeOverloaded, "open session", o.Session.String(),
			"%d sender sessions are open in the namespace; reuse one client for many messages and close it afterwards, or wait until idle sessions end", n))
	}
	c.putSession(o.Namespace, o.Session, s)
	return c.Result(), c.countSessions(s.pool(o.Namespace), 1)
}

// Apply closes a session. The record is kept, marked as closed, until the session's deadline,
// because a late retry could otherwise reopen it.
func (o *CloseSession) Apply(tx *table.Tx) (table.Result, error) {
	c := Inboxes{tx}
	if !table.ValidPart(o.Namespace) || o.Session.IsZero() {
		return c.Refuse(table.Invalid("close session", "invalid session id or namespace"))
	}
	if g := o.Generation; g != 0 && g != c.State.Generation {
		return c.Refuse(table.OtherGeneration("close session", o.Session.String(), g, c.State.Generation))
	}
	s, err := c.session(o.Namespace, o.Session)
	if err != nil || s == nil {
		return c.Result(), err
	}
	if s.ended = true; s.isExpired(c.State.Time) {
		return c.Result(), c.dropSession(o.Namespace, o.Session, s)
	}
	c.putSession(o.Namespace, o.Session, s)
	return c.Result(), nil
}

// Apply removes the expired sessions.
func (e *ExpireSessions) Apply(tx *table.Tx) (table.Result, error) {
	c := Inboxes{tx}
	if len(e.Sessions) > maxExpireSessions {
		return c.Refuse(table.Invalid("expire sessions", fmt.Sprintf("more than %d sessions", maxExpireSessions)))
	}
	for _, ref := range e.Sessions {
		if !table.ValidPart(ref.Namespace) || ref.Session.IsZero() {
			return c.Refuse(table.Invalid("expire sessions", "invalid session id or namespace"))
		}
	}
	res := c.Result()
	for _, ref := range e.Sessions {
		s, err := c.session(ref.Namespace, ref.Session)
		if err != nil {
			return table.Result{}, err
		}
		if s == nil || !s.isExpired(c.State.Time) {
			continue
		}
		if err := c.dropSession(ref.Namespace, ref.Session, s); err != nil {
			return table.Result{}, err
		}
		res.Pruned++
	}
	return res, nil
}
