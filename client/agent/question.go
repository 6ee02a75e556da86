// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"slices"

	"github.com/hawserdb/hawser/client"
)

// SendQuestion is like [Turn.Send] for a question, and returns the question's id. It does not wait. The
// answer arrives as an ordinary message, for which hawser.Message.Answers(id) is true; see also
// [client.DecodeAnswer]. A person or a program answers it like any other question.
//
// Keep the id in the state. A repeated step gets another id, and only the saved one counts, so do not put
// it into an effect or a transaction of the same step.
//
// The question has no timeout; set a wake time for that. It is withdrawn when the agent finishes or is
// deleted, and by [Turn.WithdrawQuestion]. Below feature level 11, the save fails.
func (t *Turn[S]) SendQuestion(to string, payload []byte, opts ...client.MessageOption) (id string) {
	id = client.NewQuestionID()
	t.load = t.load.add(load{emitted: 1, bytes: len(payload)})
	t.opts = append(t.opts, client.EmitQuestion(to, id, slices.Clone(payload), opts...))
	return id
}

// WithdrawQuestion withdraws a question of [Turn.SendQuestion], atomically with the next save. A person
// can then no longer answer it, and a program's answer is dropped. An answer that was sent earlier still
// arrives. WithdrawQuestion does nothing if id is empty, or if the agent to does not have the question.
func (t *Turn[S]) WithdrawQuestion(to, id string) {
	if id != "" {
		t.load = t.load.add(load{emitted: 1})
		t.opts = append(t.opts, client.WithdrawQuestion(to, id))
	}
}
