// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"reflect"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client/internal/deflog"
	"github.com/hawserdb/hawser/client/internal/jsontype"
	"github.com/hawserdb/hawser/client/internal/payload"
)

// QuestionAsker sends the question of [AskJSON]. *Client, *Questions and *agent.Turn implement it.
type QuestionAsker interface {
	Ask(ctx context.Context, agent string, question []byte, opts ...MessageOption) (hawser.Message, error)
}

// AskJSON sends a question as JSON, and decodes the answer. Like [SaveJSON], it refuses a question that
// would lose data.
//
// If T is a string type, any text is an answer: a JSON string is decoded, and other text is returned
// without its final line break. If T is any, the same applies to text that is not JSON.
//
// An answer is unusable if it cannot be decoded, or if it sets no part of a T, such as null for an int. So
// is an error report: an object with a member "error" that T ignores, and without a value for a field of T.
//
// If a person's answer to an agent is unusable, AskJSON logs a warning and asks again; see
// hawser.LabelManualAnswer. For any other unusable answer, the error matches hawser.ErrInvalid, because a
// program might repeat its work for a second question. To ask that question, call AskJSON again in the
// same step.
func AskJSON[T any](ctx context.Context, from QuestionAsker, agent string, question any, opts ...MessageOption) (T, error) {
	var none T
	data, err := payload.EncodeStable("ask", agent, question)
	if err != nil {
		return none, err
	}
	_, isOutsideAgent := from.(*Client)
	for {
		// A repeated step gets the earlier answers in the same order, and then waits for the open question.
		answer, err := from.Ask(ctx, agent, data, opts...)
		if err != nil {
			return none, err
		}
		value, err := DecodeAnswer[T](answer)
		switch {
		case err == nil:
			return value, nil
		case isOutsideAgent: // no inbox keeps the answer
			return none, fmt.Errorf("the answer of %q is unusable: %w", agent, err)
		case !isManual(answer):
			drop := hawser.Suggest("hawser message drop", []string{answer.Agent.Name, fmt.Sprint(answer.Number)}, "--namespace", answer.Agent.Namespace)
			return none, fmt.Errorf("the answer of %q, message %d of %q, is unusable; correct the type, or discard the answer with %s: %w",
				agent, answer.Number, answer.Agent.Name, drop.InText(), err)
		}
		loggerOf(from).WarnContext(ctx, "a person's answer is not JSON of the expected type; asking again",
			"agent", answer.Agent.String(), "asked", agent, "type", reflect.TypeFor[T]().String())
	}
}

// loggerOf returns the logger of the client or runner that asks.
func loggerOf(from QuestionAsker) *slog.Logger {
	if q, ok := from.(*Questions); ok {
		return q.claim.agent.client.cfg.Logger
	}
	return deflog.Of(from)
}

func isManual(answer hawser.Message) bool { return answer.Labels[hawser.LabelManualAnswer] != "" }

// DecodeAnswer decodes an answer by the rules of [AskJSON], such as the answer to [EmitQuestion]. If the
// answer is unusable, the error matches hawser.ErrInvalid. The question is closed then, so ask a new one.
func DecodeAnswer[T any](answer hawser.Message) (T, error) {
	var none T
	value, err := DecodeJSON[T](answer.Payload)
	if err == nil {
		err = checkAnswer(answer.Payload, reflect.ValueOf(&value).Elem())
		if err != nil && !isManual(answer) {
			return none, err // a program's null is no text
		}
	}
	switch {
	case err == nil:
		return value, nil
	case acceptsText[T]():
		return decodeText[T](strings.TrimSuffix(strings.TrimSuffix(string(answer.Payload), "\n"), "\r"))
	}
	return none, err
}

// baseType returns T, or the type to which T points.
func baseType[T any]() reflect.Type { return jsontype.Indirect(reflect.TypeFor[T]()) }

func acceptsText[T any]() bool {
	_, holdsString := any("").(T)
	return holdsString || baseType[T]().Kind() == reflect.String
}

// decodeText converts plain text to a T. A string type with its own decoder may reject the text.
func decodeText[T any](text string) (T, error) {
	if value, ok := any(text).(T); ok {
		return value, nil
	}
	quoted, _ := json.Marshal(text) //nolint:errchkjson // every string has an encoding
	return DecodeJSON[T](quoted)
}
