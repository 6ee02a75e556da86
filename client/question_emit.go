// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import "github.com/hawserdb/hawser"

// NewQuestionID returns a random id for [EmitQuestion].
func NewQuestionID() string { return hawser.NewSessionID().String() }

// EmitQuestion is like [Emit] for a question. Nothing waits for the answer. It arrives as an ordinary
// message, for which hawser.Message.Answers(id) is true. Take the id from [NewQuestionID], and keep it in the
// saved state.
//
// The question is withdrawn when the agent finishes or is deleted, and by [WithdrawQuestion]. Below
// feature level 11, the save fails with hawser.ErrUnimplemented.
func EmitQuestion(agent, id string, payload []byte, opts ...MessageOption) SaveOption {
	var m messageOptions
	for _, opt := range opts {
		opt.applyMessage(&m)
	}
	if id == "" {
		id = "(empty)" // the save rejects this id, whereas no id would make the question a plain message
	}
	return saveOption(func(o *saveOptions) {
		o.emit = append(o.emit, emission{agent: agent, labels: m.labels, payload: payload, create: m.create, tags: m.tags, question: id})
	})
}

// WithdrawQuestion withdraws a question that [EmitQuestion] has sent to agent, atomically with the save. A
// person can then no longer answer it, and a program's answer is dropped. An answer that was sent earlier
// stays in the inbox.
//
// It does nothing if id is empty, or if the agent does not have the question. A withdrawal counts toward
// hawser.MaxEmitted.
func WithdrawQuestion(agent, id string) SaveOption {
	return saveOption(func(o *saveOptions) {
		if id != "" {
			o.emit = append(o.emit, emission{agent: agent, withdraw: id})
		}
	})
}
