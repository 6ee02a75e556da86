// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/internal/deflog"
	"github.com/hawserdb/hawser/client/internal/payload"
)

// logCarrier makes [client.AskJSON] log to Config.Logger. The alias keeps the embedded field unexported.
type logCarrier = deflog.Carrier

// SendJSON is like [Turn.Send], and encodes value as JSON. The recipient reads it with
// [client.DecodeJSON]. The error matches hawser.ErrInvalid if value cannot be encoded, or would lose data.
func (t *Turn[S]) SendJSON(to string, value any, opts ...client.MessageOption) error {
	data, err := payload.Encode("send", to, value)
	if err == nil {
		t.Send(to, data, opts...)
	}
	return err
}

// SendQuestionJSON is like [Turn.SendQuestion], and encodes value as JSON. The error matches
// hawser.ErrInvalid if value cannot be encoded, or would lose data.
func (t *Turn[S]) SendQuestionJSON(to string, value any, opts ...client.MessageOption) (id string, err error) {
	data, err := payload.Encode("ask", to, value)
	if err != nil {
		return "", err
	}
	return t.SendQuestion(to, data, opts...), nil
}

// AnswerJSON is like [Turn.Answer], and encodes value as JSON, as [client.AskJSON] expects. The error
// matches hawser.ErrInvalid if value cannot be encoded, or would lose data.
func (t *Turn[S]) AnswerJSON(question hawser.Message, value any, opts ...client.MessageOption) error {
	data, err := payload.Encode("answer", question.Sender(), value)
	if err == nil {
		t.Answer(question, data, opts...)
	}
	return err
}
