// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package diff

import (
	"context"
)

// Kind is the type of change at a path.
type Kind uint8

const (
	// Added paths are in the second state only.
	Added Kind = iota + 1
	// Removed paths are in the first state only.
	Removed
	// Changed paths are in both, with different values.
	Changed
)

// Change is one difference between two JSON documents.
type Change struct {
	Kind Kind
	// Path is a JSON Pointer (RFC 6901), or empty for the whole document. Array indexes refer to
	// the second document, except that a removed element's index refers to the first.
	Path string
	// OldPath is the path of the old value in the first document, if it differs from Path.
	OldPath string
	// Old and New are the values as compact JSON. Each is empty if there is no value.
	Old, New string
	// Shortened is true if Old or New is only a part of its value. Such a part includes the first
	// difference between the values.
	Shortened bool
	// Edits holds the changed passages of a string that is longer than [Limits.Value].
	Edits []Edit
}

// Edit is a changed passage of a string, for display. New replaced Old, between the unchanged texts
// Before and After. The texts are escaped as in JSON, and "..." marks each omission.
type Edit struct {
	Before, Old, New, After string
}

// Range is one difference between two states that were compared as bytes: the span New replaced the
// span Old. One of the spans may be empty.
type Range struct {
	Old, New Span
}

// Span is the bytes from Start up to End.
type Span struct {
	Start, End int64
}

// Result holds the differences between two states.
type Result struct {
	// JSON is true if both states were compared as JSON. Changes then lists the differences, and is
	// empty if only the formatting differs. Otherwise Ranges lists them.
	JSON    bool
	Changes []Change
	Ranges  []Range
	// Edits accompanies Ranges if both states are text, and holds their changed passages.
	Edits []Edit
	// Truncated is true if the differences are incomplete or less precise than possible.
	Truncated bool
}

// Limits bound a result. Zero fields take the defaults.
type Limits struct {
	// Changes is the maximum number of changes or ranges, by default 1,000.
	Changes int
	// Value is the maximum number of characters shown of a value, by default 80.
	Value int
	// Whole is the total number of bytes of longer values that are shown whole, by default none.
	Whole int
	// Depth is the maximum nesting depth of a path, by default 64.
	Depth int
}

const (
	defaultChanges = 1000
	defaultValue   = 80
	defaultDepth   = 64
)

func (l Limits) withDefaults() Limits {
	if l.Changes <= 0 {
		l.Changes = defaultChanges
	}
	if l.Value <= 0 {
		l.Value = defaultValue
	}
	if l.Depth <= 0 {
		l.Depth = defaultDepth
	}
	return l
}

// Compare returns the differences between the states from and to. It retains neither. The only
// error is that of ctx.
func Compare(ctx context.Context, from, to []byte, limits Limits) (Result, error) {
	limits = limits.withDefaults()
	r, ok := compareJSON(newMeter(ctx, len(from)+len(to)), from, to, limits)
	if !ok && ctx.Err() == nil {
		r = compareBytes(from, to, limits)
		if len(r.Ranges) > 0 && isText(from) && isText(to) {
			f := formatter{meter: newMeter(ctx, len(from)+len(to)), edits: maxEdits}
			r.Edits = f.editsOf(from, to)
		}
	}
	if err := ctx.Err(); err != nil {
		return Result{}, err
	}
	return r, nil
}
