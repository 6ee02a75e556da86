// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package wire

import (
	"encoding/json"
	"unicode/utf8"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

// CheckStreamEntry validates an entry for the stream of an agent.
func CheckStreamEntry(agent hawser.AgentID, e *hawser.StreamEntry) error {
	reject := func(code hawser.Code, format string, args ...any) error {
		return hawser.Errorf(code, "append to stream", agent.String(), format, args...)
	}
	switch hasValues := len(e.Values) > 0; {
	case hasValues == (e.Reset || e.Commit), e.Reset && e.Commit:
		return reject(hawser.CodeInvalid, "each entry needs exactly one of values, reset and commit")
	case hasValues && e.Attempt == "", len(e.Attempt) > hawser.MaxStreamAttempt, !utf8.ValidString(e.Attempt):
		return reject(hawser.CodeInvalid, "an entry with values needs an attempt of 1 to %d bytes of UTF-8", hawser.MaxStreamAttempt)
	case len(e.Step) > hawser.MaxStreamStep, !utf8.ValidString(e.Step):
		return reject(hawser.CodeInvalid, "a step's name must be UTF-8 of at most %d bytes", hawser.MaxStreamStep)
	}
	for _, value := range e.Values {
		switch {
		case len(value) > hawser.MaxStreamValue:
			return reject(hawser.CodeTooLarge, "a value has %d bytes as JSON, but the limit is %d; stream it in parts", len(value), hawser.MaxStreamValue)
		case !utf8.Valid(value) || !json.Valid(value):
			return reject(hawser.CodeInvalid, "a value is not JSON in UTF-8")
		}
	}
	return nil
}

// StreamEntryToProto converts an entry of an append. The result shares the values of e.
func StreamEntryToProto(e hawser.StreamEntry) *hawserv1.StreamEntry {
	m := &hawserv1.StreamEntry{Step: e.Step, Attempt: e.Attempt, Discard: e.Reset, Commit: e.Commit, Values: make([][]byte, len(e.Values))}
	for i, value := range e.Values {
		m.Values[i] = value
	}
	return m
}

// StreamEntryFromProto is the inverse of [StreamEntryToProto].
func StreamEntryFromProto(m *hawserv1.StreamEntry) hawser.StreamEntry {
	e := hawser.StreamEntry{Step: m.GetStep(), Attempt: m.GetAttempt(), Reset: m.GetDiscard(), Commit: m.GetCommit(), Values: make([]json.RawMessage, len(m.GetValues()))}
	for i, value := range m.GetValues() {
		e.Values[i] = value
	}
	return e
}

// StreamPositionToProto converts a position in a stream.
func StreamPositionToProto(p hawser.StreamPosition) *hawserv1.StreamPosition {
	return &hawserv1.StreamPosition{Generation: uint64(p.Generation), Number: p.Number}
}

// StreamPositionFromProto is the inverse of [StreamPositionToProto].
func StreamPositionFromProto(m *hawserv1.StreamPosition) hawser.StreamPosition {
	return hawser.StreamPosition{Generation: hawser.Generation(m.GetGeneration()), Number: m.GetNumber()}
}

// StreamEventToProto converts an event other than hawser.StreamEnd, without its generation.
func StreamEventToProto(e hawser.StreamEvent) *hawserv1.StreamEvent {
	return &hawserv1.StreamEvent{Number: e.Position.Number, Type: hawserv1.StreamEventType(e.Type), Step: e.Step, Value: e.Value, Version: e.Version}
}

// StreamEventFromProto is the inverse of [StreamEventToProto].
func StreamEventFromProto(m *hawserv1.StreamEvent, generation hawser.Generation) hawser.StreamEvent {
	return hawser.StreamEvent{
		Position: hawser.StreamPosition{Generation: generation, Number: m.GetNumber()},
		Type:     hawser.StreamEventType(m.GetType()), Step: m.GetStep(), Value: m.GetValue(), Version: m.GetVersion(),
	}
}
