// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package hawser

// Labels that the node puts on questions and answers. They need feature level 11.
const (
	// LabelQuestion marks a question that a save has sent, and for which no step waits. Its value is the
	// question's id.
	LabelQuestion = "hawser.question"
	// LabelInReplyTo marks the answer to such a question. Its value is the question's id.
	LabelInReplyTo = "hawser.in-reply-to"
	// LabelWithdrawn marks a question whose answer nobody awaits. Its value says why.
	LabelWithdrawn = "hawser.withdrawn"
)

// InReplyTo returns the id of the question that m answers, if a save has sent that question. Otherwise
// it returns "".
func (m Message) InReplyTo() string { return m.Labels[LabelInReplyTo] }

// Answers reports whether m answers the question with this id. No message answers the empty id.
func (m Message) Answers(id string) bool { return id != "" && m.InReplyTo() == id }

// Withdrawn returns the reason why nobody awaited an answer to m when m was read, such as "the asker has
// finished". It returns "" for an open question, and for a message that is not a question.
func (m Message) Withdrawn() string { return m.Labels[LabelWithdrawn] }
