// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package inbox

import (
	"bytes"
	"maps"
	"strconv"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/table"
)

// From [table.Level11] on, a save can emit a question for which no step waits. The stored question gets
// a message id, so that its recipient answers it like any other. The id that an answer quotes is enough to
// relabel the answer, even if the question was consumed earlier.

// These values are part of [table.Level11] and must not change.
const (
	// LabelWithdraws marks an emission that delivers nothing. Its value is the id of the question to withdraw.
	LabelWithdraws = "hawser.withdraws"
	// labelWithdrawnIn is the number of the version that has withdrawn a question. Readers never see it, and
	// it does not count toward the size of the inbox.
	labelWithdrawnIn = "hawser.withdrawn-in"
	// nonblockingBase plus the asker's version is the sequence number of a non-blocking question. No session
	// reaches it.
	nonblockingBase = 1_000_000_000_000_000_000
)

func (m *messageRecord) isNonblocking() bool { return m.id.Sequence > nonblockingBase }

// IsAboutQuestion reports whether e sends a non-blocking question, or withdraws one.
func (e *Emission) IsAboutQuestion() bool {
	return e.Labels[hawser.LabelQuestion] != "" || e.Labels[LabelWithdraws] != ""
}

// parseQuestionID returns zero for an invalid id.
func parseQuestionID(text string) hawser.SessionID {
	if text == "" {
		return hawser.SessionID{}
	}
	id, _ := hawser.ParseMessageID(text + "-1")
	return id.Session
}

// questionID returns the message id of e if it is a non-blocking question of the given version, or else zero.
func (c Inboxes) questionID(e *Emission, from hawser.AgentID, version uint64) hawser.MessageID {
	session := parseQuestionID(e.Labels[hawser.LabelQuestion])
	if c.State.Level < table.Level11 || session.IsZero() || e.Labels[hawser.LabelAnswerTo] != from.Name {
		return hawser.MessageID{}
	}
	return hawser.MessageID{Session: session, Sequence: nonblockingBase + version}
}

func (c Inboxes) isWithdrawal(e *Emission) bool {
	return c.State.Level >= table.Level11 && e.Labels[LabelWithdraws] != ""
}

// withdraw marks the pending questions that the withdrawal e of the given version names.
func (c Inboxes) withdraw(e *Emission, from hawser.AgentID, version uint64) error {
	session := parseQuestionID(e.Labels[LabelWithdraws])
	box, err := c.inbox(e.Agent)
	if err != nil || box.count == 0 || session.IsZero() {
		return err
	}
	var numbers []uint64
	err = c.Scan(messageKey(e.Agent, box.first), messageKey(e.Agent, box.last+1), func(key, value []byte) (bool, error) {
		if bytes.Contains(value, session[:]) { // far cheaper than decoding each message
			number, _ := messageNumber(key)
			numbers = append(numbers, number)
		}
		return true, nil
	})
	if err != nil {
		return err
	}
	askers := c.askers(from.Namespace)
	for _, number := range numbers {
		m, err := c.message(e.Agent, number)
		if err != nil || m == nil {
			return table.DamagedOr(err, "message", e.Agent, number)
		}
		if !m.isNonblocking() || m.id.Session != session || m.from != from.Name {
			continue
		}
		reason, err := askers.withdrawal(m)
		if err != nil {
			return err
		}
		if reason != askerWithdrew {
			m.labels[labelWithdrawnIn] = strconv.FormatUint(version, 10)
			c.PutListed(messageKey(e.Agent, number), table.Encode(nil, m))
		}
	}
	return nil
}

// routeAnswers returns the emissions of a save without the answers that nobody awaits, and with the
// answers to non-blocking questions relabeled. It refuses a person's answer to a withdrawn question.
func (c Inboxes) routeAnswers(agent hawser.AgentID, consume []uint64, emit []Emission) (routed []Emission, refusal, err error) {
	if c.State.Level < table.Level11 {
		return emit, nil, nil
	}
	askers := c.askers(agent.Namespace)
	var consumed map[hawser.MessageID]*messageRecord
	for _, e := range emit {
		id := e.answers()
		if id.IsZero() {
			routed = append(routed, e)
			continue
		}
		if consumed == nil {
			if consumed, err = c.byID(agent, consume); err != nil {
				return nil, nil, err
			}
		}
		question := questionOf(&e, consumed[id])
		isDropped, refusal, err := askers.checkAnswer(agent, &e, question)
		switch {
		case err != nil || refusal != nil:
			return nil, refusal, err
		case isDropped:
			continue
		case question.isNonblocking():
			e.Labels = maps.Clone(e.Labels)
			delete(e.Labels, labelAnswers) // runners discard the answers that no step waits for
			e.Labels[hawser.LabelInReplyTo] = id.Session.String()
		}
		routed = append(routed, e)
	}
	return routed, nil, nil
}

// answers returns the id of the question that e answers, or zero.
func (e *Emission) answers() (id hawser.MessageID) {
	if text := e.Labels[labelAnswers]; text != "" {
		id, _ = hawser.ParseMessageID(text) // zero if it is invalid
	}
	return id
}

// byID returns the given messages, which must exist.
func (c Inboxes) byID(agent hawser.AgentID, numbers []uint64) (map[hawser.MessageID]*messageRecord, error) {
	found := make(map[hawser.MessageID]*messageRecord, len(numbers))
	for _, n := range numbers {
		m, err := c.message(agent, n)
		if err != nil || m == nil {
			return nil, table.DamagedOr(err, "message", agent, n)
		}
		found[m.id] = m
	}
	return found, nil
}

// questionOf returns what is known about the question that e answers. consumed is the message with that id
// that the same save consumes, or nil.
func questionOf(e *Emission, consumed *messageRecord) *messageRecord {
	if consumed != nil && consumed.labels[hawser.LabelAnswerTo] == e.Agent.Name {
		return consumed
	}
	m := &messageRecord{id: e.answers()}
	if m.isNonblocking() {
		m.from, m.version = e.Agent.Name, m.id.Sequence-nonblockingBase
		m.labels = map[string]string{hawser.LabelAnswerTo: m.from}
	}
	return m
}

// checkAnswer decides what happens to the answer e that an agent gives to a question.
func (s *askers) checkAnswer(agent hawser.AgentID, e *Emission, question *messageRecord) (isDropped bool, refusal, err error) {
	reason, err := s.withdrawal(question)
	switch {
	case err != nil || reason == "":
		return false, nil, err
	case e.Labels[hawser.LabelManualAnswer] != "":
		return false, hawser.Errorf(hawser.CodeRefused, "answer", agent.String(),
			"the question of %q was withdrawn, because %s; the answer was not sent", e.Agent.Name, reason), nil
	case reason != askerGaveUp:
		return true, nil, nil
	}
	// The owner that has saved may have a concurrent call that still waits. Otherwise it discards the answer.
	a := s.known[e.Agent.Name]
	owner, err := claim.Claims{Tx: s.Tx}.Owner(a.Agent)
	return owner == nil || owner.Number != a.head.Epoch, nil, err
}
