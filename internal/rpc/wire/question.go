// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package wire

import (
	"maps"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

// questionGuard is like recipientGuard for an emission that sends or withdraws a question.
const questionGuard = "this question needs feature level 11\n"

// labelWithdraws equals inbox.LabelWithdraws.
const labelWithdraws = "hawser.withdraws"

// GuardQuestion makes a node of 0.9.0 reject e, if e sends or withdraws a question. It does not modify
// the map of labels.
func GuardQuestion(e *hawserv1.Emission) *hawserv1.Emission {
	if isAboutQuestion(e) {
		guarded := map[string]string{questionGuard: ""}
		maps.Copy(guarded, e.GetLabels())
		e.Labels = guarded
	}
	return e
}

func isAboutQuestion(e *hawserv1.Emission) bool {
	return e.GetQuestion() != "" || e.GetWithdraw() != ""
}

// EmissionLabels returns the labels with which a save of agent emits e. It does not modify e.
func EmissionLabels(agent hawser.AgentID, e *hawserv1.Emission) map[string]string {
	if !isAboutQuestion(e) {
		return MessageLabels(e)
	}
	if e.GetWithdraw() != "" {
		return map[string]string{labelWithdraws: e.GetWithdraw()}
	}
	labels := map[string]string{}
	maps.Copy(labels, MessageLabels(e))
	delete(labels, questionGuard)
	labels[hawser.LabelAnswerTo], labels[hawser.LabelQuestion] = agent.Name, e.GetQuestion()
	return labels
}

// checkQuestion validates the fields with which a save of agent sends or withdraws a question.
func checkQuestion(op string, agent, to hawser.AgentID, e *hawserv1.Emission) error {
	if !isAboutQuestion(e) {
		return nil
	}
	invalid := func(format string, args ...any) error {
		return hawser.Errorf(hawser.CodeInvalid, op, to.String(), format, args...)
	}
	_, isGuarded := e.GetLabels()[questionGuard]
	hasLabels := len(e.GetLabels()) > 1 || len(e.GetLabels()) == 1 && !isGuarded
	if e.GetWithdraw() != "" && (e.GetQuestion() != "" || hasLabels || len(e.GetPayload()) > 0 || e.GetCreate()) {
		return invalid("a withdrawal has only a recipient and the id of the question")
	}
	id := e.GetQuestion() + e.GetWithdraw()
	if _, err := hawser.ParseMessageID(id + "-1"); err != nil {
		return invalid("%.40q is not the id of a question, which has 32 random lower-case hex digits", id)
	}
	if to == agent {
		return invalid("an agent cannot ask itself; send it a message instead")
	}
	return nil
}
