// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client/internal/diff"
	"github.com/hawserdb/hawser/internal/config"
)

// ChangeKind is the type of a [Change].
type ChangeKind uint8

const (
	// ChangeAdded paths are in the second version only.
	ChangeAdded ChangeKind = iota + 1
	// ChangeRemoved paths are in the first version only.
	ChangeRemoved
	// ChangeReplaced paths are in both, with different values.
	ChangeReplaced
)

// String returns "added", "removed" or "changed".
func (k ChangeKind) String() string {
	switch k {
	case ChangeAdded:
		return "added"
	case ChangeRemoved:
		return "removed"
	case ChangeReplaced:
		return "changed"
	}
	return fmt.Sprintf("change %d", uint8(k))
}

// Change is one difference between two JSON documents.
type Change struct {
	Kind ChangeKind
	// Path is a JSON Pointer (RFC 6901), empty for the whole document. Array indexes refer to the
	// second version, except that the index of a removed element refers to the first.
	Path string
	// Old and New are the values as JSON, shortened to about 80 characters that include their first
	// difference. They are empty for an absent value.
	Old, New string
	// OldPath is the path of the old value in the first version, if it differs from Path because
	// earlier elements of an array were added or removed.
	OldPath string
	// Shortened is set if Old or New is only a part of its value. See [WholeValues].
	Shortened bool
}

// Edit is a changed passage of a long string, for display. New replaced Old, between the unchanged
// texts Before and After. The texts are escaped as in JSON, and "..." marks each omission.
type Edit struct {
	Before, Old, New, After string
}

// Range is one difference between two versions that are not JSON: the bytes from OldStart up to
// OldEnd were replaced by those from NewStart up to NewEnd. Either range may be empty.
type Range struct {
	OldStart, OldEnd int64
	NewStart, NewEnd int64
}

// Diff describes how two versions differ.
type Diff struct {
	From, To hawser.Version
	// JSON is set if both versions were compared as JSON. Changes then holds the differences, and
	// is empty if only the formatting differs. Otherwise Ranges holds the differences.
	JSON    bool
	Changes []Change
	Ranges  []Range
	// Edits holds up to 50 changed passages of each long string, by the Path of its [ChangeReplaced].
	// The last passage covers all further changes. If Ranges describes two texts in UTF-8, their passages
	// have the path "".
	Edits map[string][]Edit
	// NotJSON explains why states that begin like JSON were compared as bytes, such as "version 2:
	// line 4: invalid character 'N' looking for beginning of value". It is empty in all other
	// cases.
	NotJSON string
	// Truncated is set if there may be more differences. A diff reports at most 1,000 differences
	// and descends at most 64 levels. It also stops if its paths are much longer than the states.
	Truncated bool
}

// WholeValues makes [Agent.Diff] and [CompareContext] return long values whole, up to a total of
// maxBytes. Other calls ignore it.
func WholeValues(maxBytes int) ReadOption {
	return readOption(func(o *readOptions) { o.wholeBytes = maxBytes })
}

// Diff restores two versions of the agent and returns their differences. Version 0 means the head.
// Numbers are compared by their digits, and objects regardless of key order. The elements of arrays
// are aligned, so that a removal or an insertion is one change. JSON may be in UTF-16 or begin with
// a byte order mark, as Windows programs write it. Diff holds both states in memory, and does not
// move the handle's position. The errors are those of [Agent.Restore].
func (a *Agent) Diff(ctx context.Context, from, to uint64, opts ...ReadOption) (Diff, error) {
	o := showOptions(opts)
	o.sharesState = true
	// Each read becomes the base of the next, which then fetches and hashes only what has changed.
	read := func(number uint64) (Checkpoint, error) {
		if a.err != nil {
			return Checkpoint{}, a.err
		}
		ctx, cancel := a.client.budget(ctx, int(a.position().size))
		defer cancel()
		o.version = number
		cp, at, err := a.restore(ctx, o)
		o.base = &cachedState{versionMeta: at, state: cp.State}
		return cp, err
	}
	older, err := read(from)
	if err != nil {
		return Diff{}, err
	}
	newer, err := read(to)
	if err != nil {
		return Diff{}, err
	}
	return CompareContext(ctx, older, newer, opts...)
}

// Compare returns the differences between two states, by the rules of [Agent.Diff]. It makes no call, and
// the states may belong to different agents.
func Compare(older, newer Checkpoint) Diff {
	d, _ := CompareContext(context.Background(), older, newer) // fails only if the context ends
	return d
}

// CompareContext is like [Compare], but accepts [WholeValues], and fails if ctx ends.
func CompareContext(ctx context.Context, older, newer Checkpoint, opts ...ReadOption) (Diff, error) {
	limits := diff.Limits{Whole: showOptions(opts).wholeBytes}
	from, to := stateAsUTF8(older.State), stateAsUTF8(newer.State)
	r, err := diff.Compare(ctx, from, to, limits)
	isConverted := !bytes.Equal(from, older.State) || !bytes.Equal(to, newer.State)
	if err == nil && !r.JSON && isConverted { // ranges refer to the stored bytes
		r, err = diff.Compare(ctx, older.State, newer.State, limits)
	}
	if err != nil {
		return Diff{}, notStarted("diff", newer.Version.Agent.String(), err)
	}
	d := Diff{
		From: older.Version, To: newer.Version, JSON: r.JSON, Truncated: r.Truncated,
		Changes: convert(r.Changes, changeFrom), Ranges: convert(r.Ranges, rangeFrom), Edits: editsFrom(r),
	}
	if !r.JSON {
		d.NotJSON = cmp.Or(whyNotJSON(older.Version.Number, from), whyNotJSON(newer.Version.Number, to))
	}
	return d, nil
}

// whyNotJSON returns the syntax error in a text that begins like JSON. It returns "" if the text is
// valid or does not begin like JSON.
func whyNotJSON(version uint64, text []byte) string {
	if begin := bytes.TrimLeft(text, " \t\r\n"); len(begin) == 0 || begin[0] != '{' && begin[0] != '[' {
		return ""
	}
	err := json.Unmarshal(text, &json.RawMessage{})
	if err == nil {
		return ""
	}
	line := 1
	if at, ok := errors.AsType[*json.SyntaxError](err); ok {
		line += bytes.Count(text[:min(at.Offset, int64(len(text)))], []byte("\n"))
	}
	return fmt.Sprintf("version %d: line %d: %v", version, line, err)
}

func changeFrom(c diff.Change) Change {
	return Change{Kind: ChangeKind(c.Kind), Path: c.Path, Old: c.Old, New: c.New, OldPath: c.OldPath, Shortened: c.Shortened}
}

func editsFrom(r diff.Result) map[string][]Edit {
	if len(r.Edits) > 0 {
		return map[string][]Edit{"": convert(r.Edits, editFrom)}
	}
	var edits map[string][]Edit
	for _, c := range r.Changes {
		if len(c.Edits) == 0 {
			continue
		}
		if edits == nil {
			edits = map[string][]Edit{}
		}
		edits[c.Path] = convert(c.Edits, editFrom)
	}
	return edits
}

func editFrom(e diff.Edit) Edit { return Edit(e) }

func rangeFrom(r diff.Range) Range {
	return Range{OldStart: r.Old.Start, OldEnd: r.Old.End, NewStart: r.New.Start, NewEnd: r.New.End}
}

// stateAsUTF8 converts a state to UTF-8 according to its byte order mark. It returns other states unchanged.
func stateAsUTF8(state []byte) []byte {
	if len(state) == 0 || state[0] < 0xef { // no mark begins with this byte, so avoid a copy of a large state
		return state
	}
	if text, err := config.Decode(state); err == nil {
		return text
	}
	return state
}
