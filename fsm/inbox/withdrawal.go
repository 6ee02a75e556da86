// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package inbox

import (
	"slices"
	"strconv"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// From [table.Level11] on, a question is withdrawn if its asker's history shows that nobody awaits the
// answer. Only a withdrawal by id is stored. So a finish, a delete and a save need no list of the asker's
// questions, and a rollback or an undelete opens a question again.

// The reasons for a withdrawal, which are the values of [hawser.LabelWithdrawn].
const (
	askerIsGone     = "the asker no longer exists"
	askerFinished   = "the asker has finished"
	askerGaveUp     = "the asker has stopped waiting"
	askerWithdrew   = "the asker no longer needs the answer"
	askerRolledBack = "the asker was rolled back"
)

// maxLineage limits the versions of one asker that are searched for rollbacks and for a finish. It is part of
// [table.Level11] and must not change.
const maxLineage = 256

// askers decides which questions of one namespace are withdrawn. It reads each asker once, so it is valid
// only while no agent changes.
type askers struct {
	Inboxes
	namespace string
	known     map[string]*asker
}

func (c Inboxes) askers(namespace string) *askers { return &askers{Inboxes: c, namespace: namespace} }

// asker is an agent that has sent a question.
type asker struct {
	*table.Agent
	// head is nil if the agent has no version.
	head *table.VersionRecord
	// The remaining fields hold the search of head's ancestors. next is the version to read next, or 0.
	next  uint64
	reads int
	// finished is the newest ancestor that has finished the agent, or 0.
	finished  uint64
	rollbacks []rollback
}

// rollback is the version made, which is a copy of the version to.
type rollback struct{ made, to uint64 }

func (s *askers) get(name string) (*asker, error) {
	if a := s.known[name]; a != nil {
		return a, nil
	}
	agent, err := s.Agent(hawser.AgentID{Namespace: s.namespace, Name: name})
	if err != nil {
		return nil, err
	}
	a := &asker{Agent: agent, next: agent.Live}
	if a.Live != 0 {
		if a.head, err = s.Record(a.ID, a.Live); err != nil || a.head == nil {
			return nil, table.DamagedOr(err, "record", a.ID, a.Live)
		}
	}
	if s.known == nil {
		s.known = map[string]*asker{}
	}
	s.known[name] = a
	return a, nil
}

// withdrawal returns the reason why nobody awaits an answer to m. It returns "" for an open question, and
// for any other message.
func (s *askers) withdrawal(m *messageRecord) (string, error) {
	name := m.labels[hawser.LabelAnswerTo]
	if s.State.Level < table.Level11 || !table.ValidPart(name) {
		return "", nil
	}
	a, err := s.get(name)
	switch {
	case err != nil:
		return "", err
	case m.from != name:
		return a.withdrawalByLabel(m), nil
	case a.head == nil || m.version <= a.Floor:
		return askerIsGone, nil
	case m.isNonblocking():
		if err := s.search(a, m.version); err != nil {
			return "", err
		}
		return a.withdrawalOfNonblocking(m), nil
	case m.id.Sequence == 1:
		return s.withdrawalOfBlocking(a, m.version)
	case a.head.Number > m.version && a.head.HasFinished():
		return askerFinished, nil
	}
	return "", nil
}

// withdrawalOfBlocking is for a question that a step has sent from the given version. The question's id
// is derived from the last save, so no step can wait for it once that has changed.
func (s *askers) withdrawalOfBlocking(a *asker, version uint64) (string, error) {
	switch now := a.head.LastSave(); {
	case now > version && a.head.HasFinished():
		return askerFinished, nil
	case now > version:
		return askerGaveUp, nil
	case now < version:
		rec, err := s.Record(a.ID, version)
		if err != nil || rec == nil || rec.State == hawser.VersionGone || rec.LastSave() == now {
			return "", err
		}
		return askerRolledBack, nil
	}
	return "", nil
}

// withdrawalByLabel is for a question that no version of a has sent. Either a had no version, or another
// sender has named a in the label.
func (a *asker) withdrawalByLabel(m *messageRecord) string {
	switch {
	case a.head != nil && a.head.HasFinished() && uint64(a.head.Revision) > m.revision:
		return askerFinished
	case a.head == nil && !a.Busy && (a.Deleted >= m.sent || isTemporaryAsker(a.ID.Name)):
		return askerIsGone
	}
	return ""
}

// withdrawalOfNonblocking requires that the ancestors were searched down to the version that sent m.
func (a *asker) withdrawalOfNonblocking(m *messageRecord) string {
	switch {
	case a.isUndone(m.version):
		return askerRolledBack
	case a.hasWithdrawn(m):
		return askerWithdrew
	case a.finished >= m.version:
		return askerFinished
	}
	return ""
}

// hasWithdrawn reports whether a save has withdrawn m by its id, and no rollback has undone that save.
func (a *asker) hasWithdrawn(m *messageRecord) bool {
	version, err := strconv.ParseUint(m.labels[labelWithdrawnIn], 10, 64)
	return err == nil && !a.isUndone(version)
}

func (a *asker) isUndone(version uint64) bool {
	return slices.ContainsFunc(a.rollbacks, func(r rollback) bool { return r.to < version && version < r.made })
}

// search reads the ancestors of a's head, down to the given version. It stops early at a removed version,
// and at one that comes from an archive.
func (s *askers) search(a *asker, version uint64) error {
	for ; a.next >= max(version, 1) && a.reads < maxLineage; a.reads++ {
		rec, err := s.Record(a.ID, a.next)
		if err != nil {
			return err
		}
		switch a.next = 0; {
		case rec == nil || rec.State == hawser.VersionGone:
		case rec.HasFinished():
			a.finished = rec.Number
		case rec.Kind != hawser.RequestFork && rec.Origin.Agent == a.ID:
			a.rollbacks = append(a.rollbacks, rollback{made: rec.Number, to: rec.Origin.Number})
			a.next = rec.Origin.Number
		case rec.Labels[table.LabelArchive] == "":
			a.next = rec.Parent
		}
	}
	return nil
}

// show converts a message for a reader. It changes the labels of m.
func (s *askers) show(m *messageRecord, id hawser.AgentID, number uint64) (hawser.Message, error) {
	reason, err := s.withdrawal(m)
	if m.isNonblocking() {
		delete(m.labels, labelWithdrawnIn)
	}
	if reason != "" {
		m.labels[hawser.LabelWithdrawn] = reason
	}
	return m.message(id, number), err
}

// givenUp returns the message with the given number, if it is the blocking question s and counts as withdrawn.
// Otherwise it returns nil.
func (c Inboxes) givenUp(s *SendMessage, number uint64) (*messageRecord, error) {
	if c.State.Level < table.Level11 {
		return nil, nil
	}
	m, err := c.message(s.Agent, number)
	if err != nil || m == nil || m.id != s.ID {
		return nil, err
	}
	if reason, err := c.askers(s.Agent.Namespace).withdrawal(m); err != nil || reason == "" {
		return nil, err
	}
	return m, nil
}
