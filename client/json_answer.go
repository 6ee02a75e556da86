// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client/internal/jsontype"
)

// QuestionAsker sends the question of [AskJSON]. *Client, *Questions and *agent.Turn implement it.
type QuestionAsker interface {
	Ask(ctx context.Context, agent string, question []byte, opts ...MessageOption) (hawser.Message, error)
}

// AskJSON sends a question as JSON, and decodes the answer. It logs a warning for each field of the
// question that the recipient cannot decode.
//
// If T is a string type, any text is an answer: a JSON string is decoded, and other text is returned
// without its final line break. If T is any, the same applies to text that is not JSON. A program's JSON
// object or list may be an error report, so AskJSON warns once if it returns one as a string.
//
// If a person's answer to an agent cannot be decoded, AskJSON logs a warning and asks again; see
// hawser.LabelManualAnswer. For any other answer that cannot be decoded, the error matches
// hawser.ErrInvalid, because a program might repeat its work for a second question. To ask that
// question, call AskJSON again in the same step.
//
// Some JSON sets no part of a T, such as null for an int. From a person, such an answer counts as one
// that cannot be decoded. A program may mean the zero value, so AskJSON returns that with a warning.
func AskJSON[T any](ctx context.Context, from QuestionAsker, agent string, question any, opts ...MessageOption) (T, error) {
	var none T
	encoder := encoderOf(from)
	data, err := encoder.EncodeStable("ask", agent, question)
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
		value, err := decodeAnswer[T](answer)
		if err == nil && !isManual(answer) && isIgnored(answer.Payload, value) {
			encoder.Logger.WarnContext(ctx, "an answer sets no part of the expected type, and becomes its zero value; correct the type, or use a pointer to accept null",
				"agent", answer.Agent.String(), "asked", agent, "type", reflect.TypeFor[T]().String())
		}
		if err == nil && isStructureAsText[T](answer) && encoder.Losses.IsFirst("answer as text", reflect.TypeFor[T]()) {
			encoder.Logger.WarnContext(ctx, "a program's answer is a JSON object or list, such as an error report, and is returned as a string; ask for a struct, or for json.RawMessage",
				"agent", answer.Agent.String(), "asked", agent, "type", reflect.TypeFor[T]().String())
		}
		if err == nil || isOutsideAgent {
			return value, err
		}
		if !isManual(answer) {
			drop := hawser.Suggest("hawser message drop", []string{answer.Agent.Name, fmt.Sprint(answer.Number)}, "--namespace", answer.Agent.Namespace)
			return none, fmt.Errorf("the answer of %q is unusable; correct the type, or discard the answer with %s: %w", agent, drop.InText(), err)
		}
		encoder.Logger.WarnContext(ctx, "a person's answer is not JSON of the expected type; asking again",
			"agent", answer.Agent.String(), "asked", agent, "type", reflect.TypeFor[T]().String())
	}
}

func isManual(answer hawser.Message) bool { return answer.Labels[hawser.LabelManualAnswer] != "" }

// isStructureAsText reports whether a program has answered with a JSON object or list that T accepts only
// as text.
func isStructureAsText[T any](answer hawser.Message) bool {
	if isManual(answer) || !acceptsText[T]() || !json.Valid(answer.Payload) {
		return false
	}
	if first := bytes.TrimSpace(answer.Payload)[0]; first != '{' && first != '[' {
		return false
	}
	_, err := DecodeJSON[T](answer.Payload)
	return err != nil
}

func decodeAnswer[T any](answer hawser.Message) (T, error) {
	var none T
	value, err := DecodeJSON[T](answer.Payload)
	if err == nil && isManual(answer) && isIgnored(answer.Payload, value) {
		err = hawser.Errorf(hawser.CodeInvalid, "decode", "", "the answer sets no part of a %T", value)
	}
	switch {
	case err == nil:
		return value, nil
	case acceptsText[T]():
		return decodeText[T](strings.TrimSuffix(strings.TrimSuffix(string(answer.Payload), "\n"), "\r"))
	}
	return none, err
}

// isIgnored reports whether encoding/json has decoded data into value without reading anything from it.
// It does that with null, and with an object whose members are all null or unknown.
func isIgnored[T any](data []byte, value T) bool {
	t := baseType[T]()
	if t.Size() == 0 {
		return false // the answer is only an acknowledgement
	}
	if isNull(data) {
		kind := reflect.TypeFor[T]().Kind()
		return kind != reflect.Pointer && kind != reflect.Interface && kind != reflect.Map && kind != reflect.Slice
	}
	if t.Kind() != reflect.Struct || jsontype.HasJSONDecoder(reflect.PointerTo(t)) {
		return false
	}
	if !reflect.Indirect(reflect.ValueOf(value)).IsZero() {
		return false
	}
	members := nonNullMembers(data)
	if len(members) == 0 { // that is a complete answer if every field is optional
		zero, _ := json.Marshal(value) //nolint:errchkjson // empty if T has no encoding
		return len(nonNullMembers(zero)) > 0
	}
	for name, member := range members {
		probe, _ := json.Marshal(map[string]json.RawMessage{name: member}) //nolint:errchkjson // member is valid JSON
		decoder := json.NewDecoder(bytes.NewReader(probe))
		decoder.DisallowUnknownFields()
		if decoder.Decode(new(T)) == nil {
			return false
		}
	}
	return true
}

func isNull(data []byte) bool { return string(bytes.TrimSpace(data)) == "null" }

func nonNullMembers(object []byte) map[string]json.RawMessage {
	members, _ := DecodeJSON[map[string]json.RawMessage](object) // empty unless it is an object
	maps.DeleteFunc(members, func(_ string, member json.RawMessage) bool { return isNull(member) })
	return members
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
