// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/hawserdb/hawser/fsm/audit"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/halt"
)

// batchFormat is the first byte of an encoded batch. Formats 1 to 4 belong to unreleased
// development builds.
const batchFormat = 5

// BatchID identifies a batch. The proposer uses it to find the callers that wait for the batch.
type BatchID [16]byte

// Batch is the content of one log entry.
type Batch struct {
	ID BatchID
	// Time is the state machine time stamped by the proposer, in Unix nanoseconds.
	Time     int64
	Commands []Command
	// Notes[i] is the audit note of Commands[i], or nil if that command has none. Notes itself is
	// nil if no command has a note.
	Notes []*audit.Note
}

// kindNoted is the kind of a command that is wrapped with an audit note. It is far above the other
// kinds, so that [table.Level1] binaries reject it.
const kindNoted commandKind = 0xff

// AppendNoted is like [AppendCommand], but wraps c with a note for the audit log. It appends the
// kind, the level (that of c, at least 2), the length of the rest, the note and the command. The
// cluster must have reached [table.Level2].
func AppendNoted(dst []byte, n *audit.Note, c Command) []byte {
	dst = append(dst, byte(kindNoted))
	dst = binary.AppendUvarint(dst, uint64(max(table.Level2, LevelOf(c))))
	dst = append(dst, 0, 0, 0, 0)
	start := len(dst)
	dst = AppendCommand(table.Encode(dst, n), c)
	binary.BigEndian.PutUint32(dst[start-4:], uint32(len(dst)-start))
	return dst
}

// AppendCommand appends the encoding of c for use with [AppendBatch]: the kind, the level from
// [LevelOf] (uvarint), the body length (4 bytes) and the body. The body must be shorter than 4 GiB.
// AppendCommand does not retain c.
func AppendCommand(dst []byte, c Command) []byte {
	dst = append(dst, byte(kindOf(c)))
	dst = binary.AppendUvarint(dst, uint64(LevelOf(c)))
	dst = append(dst, 0, 0, 0, 0)
	start := len(dst)
	dst = table.Encode(dst, c)
	binary.BigEndian.PutUint32(dst[start-4:], uint32(len(dst)-start))
	return dst
}

// AppendBatch appends one log entry made of commands that [AppendCommand]
// encoded: format, id, time (8 bytes), number of commands (uvarint), commands.
func AppendBatch(dst []byte, id BatchID, time int64, encoded [][]byte) []byte {
	size := 64
	for _, c := range encoded {
		size += len(c)
	}
	dst = append(append(slices.Grow(dst, size), batchFormat), id[:]...)
	dst = binary.BigEndian.AppendUint64(dst, uint64(time))
	dst = binary.AppendUvarint(dst, uint64(len(encoded)))
	for _, c := range encoded {
		dst = append(dst, c...)
	}
	return dst
}

// DecodeBatch decodes one log entry. The commands alias data. An error is a *halt.Error. Its reason
// is Level if a later version of Hawser may have written the entry, and Entry if no version could
// have written it. The log checksums its entries, so the cause is not disk corruption.
func DecodeBatch(data []byte) (Batch, error) {
	f := table.Decoder(data)
	var format byte
	switch f.Byte(&format); {
	case f.Bad() || format == batchFormat:
	case format < batchFormat:
		return Batch{}, errUnreleasedFormat("a log entry")
	default:
		return Batch{}, levelError(fmt.Errorf("a log entry has format %d, but this binary supports format %d", format, batchFormat))
	}
	var b Batch
	var time uint64
	f.Raw(b.ID[:])
	f.Fixed64(&time)
	b.Time = int64(time)
	n := f.Count(1)
	for i := range n {
		c, note, err := parseCommand(&f)
		if err != nil {
			return Batch{}, err
		}
		b.Commands = append(b.Commands, c)
		if note != nil {
			if b.Notes == nil {
				b.Notes = make([]*audit.Note, n)
			}
			b.Notes[i] = note
		}
	}
	if err := f.End(); err != nil {
		return Batch{}, malformedEntry(err)
	}
	return b, nil
}

// parseCommand returns a command, and its note if it has one.
func parseCommand(f *table.Fields) (Command, *audit.Note, error) {
	var kind byte
	var level, length uint32
	f.Byte(&kind)
	f.Uint32(&level)
	f.Fixed32(&length)
	body := f.Take(uint64(length))
	if f.Bad() {
		return nil, nil, malformedEntry(table.ErrMalformed)
	}
	if commandKind(kind) == kindNoted && level <= MaxLevel {
		return parseNoted(body, level)
	}
	if kind == 0 || int(kind) >= len(commandTypes) {
		return nil, nil, levelError(fmt.Errorf("a log entry has command %d of feature level %d, but this binary supports levels up to %d", kind, level, MaxLevel))
	}
	if level > MaxLevel {
		return nil, nil, levelError(fmt.Errorf("a log entry has command %d with fields of feature level %d, but this binary supports levels up to %d", kind, level, MaxLevel))
	}
	c := commandTypes[kind].make()
	if err := table.Decode(body, c); err != nil {
		return nil, nil, malformedEntry(fmt.Errorf("command %d: %w", kind, err))
	}
	if known := LevelOf(c); level != known {
		return nil, nil, levelError(fmt.Errorf("a log entry has command %d of feature level %d, but this binary expects level %d for that command", kind, level, known))
	}
	return c, nil, nil
}

// parseNoted reads a note and the command that follows it.
func parseNoted(body []byte, level uint32) (Command, *audit.Note, error) {
	f := table.Decoder(body)
	note := &audit.Note{}
	note.Fields(&f)
	c, another, err := parseCommand(&f)
	if err != nil {
		return nil, nil, err
	}
	if another != nil || f.End() != nil || level != max(table.Level2, LevelOf(c)) {
		return nil, nil, malformedEntry(table.ErrMalformed)
	}
	return c, note, nil
}

// malformedEntry returns the error for an entry that no version of Hawser can have written.
func malformedEntry(err error) error {
	return &halt.Error{
		Reason: halt.Entry, Where: "log entry", Err: err,
		Hint: "every replica will stop at this entry; keep the data directories and report a bug",
	}
}

func levelError(err error) error {
	return &halt.Error{Reason: halt.Level, Err: err, Hint: "upgrade hawser on this node"}
}

// errUnreleasedFormat returns the error for data in an unreleased format, which is not supported.
func errUnreleasedFormat(what string) error {
	return &halt.Error{
		Reason: halt.Level, Err: errors.New(what + " was written by an earlier development build of Hawser"),
		Hint: "start with an empty data directory",
	}
}
