// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package hawser

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Limits of an agent's output stream.
const (
	// MaxStreamValue is the max size of one streamed value, as JSON.
	MaxStreamValue = 64 << 10
	// MaxStreamStep is the max size of the step of a [StreamEntry], in bytes.
	MaxStreamStep = 512
	// MaxStreamAttempt is the max size of the attempt of a [StreamEntry], in bytes.
	MaxStreamAttempt = 64
	// MaxAppendBytes limits the total size of the values, steps and attempts of one append.
	MaxAppendBytes = 256 << 10
	// MaxAppendEntries is the max number of entries in one append.
	MaxAppendEntries = 1000
	// MaxAppendValues is the max number of values in one append.
	MaxAppendValues = 10_000
	// DefaultStreamTTL is the time for which a stream keeps each event, unless its writer chooses
	// another time.
	DefaultStreamTTL = 24 * time.Hour
	// MinStreamTTL is the shortest time for which a stream can keep its events.
	MinStreamTTL = time.Second
	// MaxStreamTTL is the longest time for which a stream can keep its events.
	MaxStreamTTL = 30 * 24 * time.Hour
	// DefaultStreamURLTTL is the lifetime of a signed URL, unless the caller chooses another one.
	DefaultStreamURLTTL = time.Hour
	// MaxStreamURLTTL is the longest lifetime of a signed URL. The shortest is one second.
	MaxStreamURLTTL = 7 * 24 * time.Hour
)

// LabelStreamed is the label with which a save commits the open turn of the agent's stream. Its
// value is the turn's attempt; see [StreamEntry].
const LabelStreamed = "hawser.streamed"

// StreamEntry is one instruction of an append to a stream. Exactly one of Values, Reset and Commit
// must be set.
type StreamEntry struct {
	// Step names the step that the entry belongs to. The empty name means the current turn, which
	// is the agent's work since its last save. The cluster discards a turn's chunks if the agent's
	// claim ends before a save with [LabelStreamed].
	Step string
	// Attempt identifies the attempt that produced Values. If the step has chunks of another
	// attempt, the cluster resets the step first.
	Attempt string
	// Values holds one JSON value for each chunk.
	Values []json.RawMessage
	// Reset discards the step's chunks, if it has any. Commit marks the step as complete.
	Reset, Commit bool
}

// Size returns the bytes of e that count towards [MaxAppendBytes].
func (e *StreamEntry) Size() int {
	size := len(e.Step) + len(e.Attempt)
	for _, value := range e.Values {
		size += len(value)
	}
	return size
}

// StreamEventType is the type of a [StreamEvent]. Values are stored and sent over the network:
// append only.
type StreamEventType uint8

const (
	// StreamChunk carries one streamed value.
	StreamChunk StreamEventType = iota + 1
	// StreamReset means that the reader must discard all earlier chunks of the step.
	StreamReset
	// StreamCommit means that the step is complete.
	StreamCommit
	// StreamExpired means that the stream's older events have expired, or were lost because the agent
	// was restored or undeleted. Only a reader that starts without a position receives it.
	StreamExpired
	// StreamEnd is a reader's last event.
	StreamEnd
)

// String returns "chunk", "reset", "commit", "expired" or "end".
func (t StreamEventType) String() string {
	if t < StreamChunk || t > StreamEnd {
		return fmt.Sprintf("type %d", uint8(t))
	}
	return [...]string{"chunk", "reset", "commit", "expired", "end"}[t-StreamChunk]
}

// StreamEvent is an event of an agent's output stream.
type StreamEvent struct {
	// Position is the position from which a reader resumes after this event.
	Position StreamPosition
	Type     StreamEventType
	// Step is the step of a chunk, a reset or a commit. Turns are named turn-1, turn-2 and so on.
	Step string
	// Value is the JSON value of a chunk.
	Value json.RawMessage
	// Version is the number of the version that committed a turn, or 0.
	Version uint64
	// Reason is the cause of an end: "finished", "cancelled", "failed", "deleted" or "closed".
	Reason string
}

// StreamPosition is a position in a stream, valid on every node. The zero value is the start.
type StreamPosition struct {
	Generation Generation
	// Number increases by one with each event. The first event of a stream has an arbitrary number.
	Number uint64
}

// streamDigits is the width of a position's number as text, so that positions sort as strings.
const streamDigits = 19

// AppendTo appends the position to dst, in the form that [ParseStreamPosition] accepts.
func (p StreamPosition) AppendTo(dst []byte) []byte {
	var digits [20]byte
	number := strconv.AppendUint(digits[:0], p.Number, 10)
	dst = append(strconv.AppendUint(dst, uint64(p.Generation), 10), '-')
	for range streamDigits - len(number) {
		dst = append(dst, '0')
	}
	return append(dst, number...)
}

// String returns the position as the id of a server-sent event.
func (p StreamPosition) String() string { return string(p.AppendTo(nil)) }

// ParseStreamPosition parses the id of a stream's event. Errors match [ErrInvalid].
func ParseStreamPosition(text string) (StreamPosition, error) {
	before, after, _ := strings.Cut(strings.TrimSuffix(text, "-end"), "-")
	generation, generationErr := strconv.ParseUint(before, 10, 64)
	number, numberErr := strconv.ParseUint(after, 10, 63)
	if generationErr != nil || numberErr != nil || len(after) != streamDigits {
		return StreamPosition{}, Errorf(CodeInvalid, "", "", "%.40q is not the id of a stream event", text)
	}
	return StreamPosition{Generation: Generation(generation), Number: number}, nil
}
