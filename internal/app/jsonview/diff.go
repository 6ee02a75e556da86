// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package jsonview

import "github.com/hawserdb/hawser/client"

// Difference describes the changes between two versions.
type Difference struct {
	From      Version      `json:"from"`
	To        Version      `json:"to"`
	Kind      string       `json:"kind" enum:"json,bytes" doc:"json if the difference is in changes, bytes if it is in ranges"`
	Changes   []PathChange `json:"changes"`
	Ranges    []ByteChange `json:"ranges"`
	Truncated bool         `json:"truncated" doc:"whether there may be more differences than are listed"`
	NotJSON   string       `json:"not_json,omitempty" doc:"why states that look like JSON were compared as bytes"`
	Edits     []Edit       `json:"edits,omitempty" doc:"the changed passages, if the states were compared as bytes and both are text in UTF-8"`
}

// PathChange is a difference between two JSON states.
type PathChange struct {
	Change string `json:"change" enum:"added,removed,changed"`
	Path   string `json:"path" doc:"a JSON Pointer (RFC 6901)"`
	Old    string `json:"old,omitempty" doc:"the old value as JSON, possibly truncated"`
	New    string `json:"new,omitempty" doc:"the new value as JSON, possibly truncated"`

	OldPath   string `json:"old_path,omitempty" doc:"the path of the old value in the first version, if it differs from path"`
	Shortened bool   `json:"shortened,omitempty" doc:"whether old or new is only a part of its value"`
	Edits     []Edit `json:"edits,omitempty" doc:"the changed passages of a long string, escaped as in JSON; three dots mark each omission"`
}

// Edit is a changed passage of a long string.
type Edit struct {
	Before string `json:"before" doc:"the unchanged text before the passage"`
	Old    string `json:"old"`
	New    string `json:"new"`
	After  string `json:"after" doc:"the unchanged text after the passage"`
}

// ByteChange is a range in which two states differ.
type ByteChange struct {
	OldStart int64 `json:"old_start"`
	OldEnd   int64 `json:"old_end"`
	NewStart int64 `json:"new_start"`
	NewEnd   int64 `json:"new_end"`
}

// OfDifference returns the JSON form of a comparison of two versions.
func OfDifference(d client.Diff) Difference {
	kind, edits := "bytes", All(d.Edits[""], ofEdit)
	if d.JSON {
		kind, edits = "json", nil
	}
	return Difference{
		From: OfVersion(d.From), To: OfVersion(d.To), Kind: kind, Truncated: d.Truncated, NotJSON: d.NotJSON, Edits: edits,
		Changes: All(d.Changes, func(c client.Change) PathChange { return ofChange(c, d.Edits) }),
		Ranges:  All(d.Ranges, func(r client.Range) ByteChange { return ByteChange(r) }),
	}
}

func ofEdit(e client.Edit) Edit { return Edit(e) }

func ofChange(c client.Change, edits map[string][]client.Edit) PathChange {
	change := PathChange{Change: c.Kind.String(), Path: c.Path, Old: c.Old, New: c.New, OldPath: c.OldPath, Shortened: c.Shortened}
	if c.Kind == client.ChangeReplaced {
		change.Edits = All(edits[c.Path], ofEdit)
	}
	return change
}
