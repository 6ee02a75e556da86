// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package diff

import (
	"bytes"
	"strings"
)

const (
	// maxMembers limits the members of one container that are compared individually.
	maxMembers = 1 << 18
	// Each change repeats its whole path, so the paths of a result share a budget of bytes. It is
	// minPathBytes, plus the length of both states up to maxInputPathBytes, plus pathBytesPerChange
	// for each reported change.
	minPathBytes, maxInputPathBytes, pathBytesPerChange = 8 << 20, 8 << 20, 256
)

// difference is a change whose values are not formatted yet.
type difference struct {
	kind          Kind
	path, oldPath string
	from, to      []byte
}

// findings is what a walk has found. Restoring an earlier copy discards the later findings.
type findings struct {
	differences []difference
	isTruncated bool
	// lost is the number of bytes in the values that were overwritten, or removed with their keys.
	lost int
	// newIDs counts the overwritten values with the key "id" or "uuid".
	newIDs int
}

// walk is one comparison of two valid JSON documents.
type walk struct {
	*meter
	findings
	limits Limits
	index  index
	// oldPath and newPath hold the escaped segments of the current path in both documents.
	oldPath, newPath []string
	// pathBytes is the unused budget for paths. It is negative once a path has exceeded it.
	pathBytes int
	// ambiguous is true if an object has a duplicate key, or if two different keys have the same path.
	ambiguous bool
}

// compareJSON compares two JSON documents. It returns false if either is invalid or ambiguous.
func compareJSON(m *meter, from, to []byte, limits Limits) (Result, bool) {
	w := &walk{meter: m, limits: limits, index: index{tokens: map[*byte][]token{}}}
	w.pathBytes = minPathBytes + min(len(from)+len(to), maxInputPathBytes)
	from, ok := w.index.parse(from, nil)
	if !ok {
		return Result{}, false
	}
	if to, ok = w.index.parse(to, from); !ok {
		return Result{}, false
	}
	w.compare(from, to)
	if w.ambiguous {
		return Result{}, false
	}
	if w.pathBytes < 0 && len(w.differences) == 0 { // an empty result would claim that the states are equal
		w.pathBytes = 0
		w.coarse(from, to)
	}
	return Result{JSON: true, Changes: format(m, w.differences, limits), Truncated: w.isTruncated}, true
}

// stopped reports whether the comparison should end, because it is canceled, the documents are
// ambiguous, or the limit on changes or paths is reached.
func (w *walk) stopped() bool {
	return w.isCanceled || w.ambiguous || w.pathBytes < 0 || len(w.differences) >= w.limits.Changes
}

// hasCapacity reports whether another difference may be reported. If not, it marks the result as truncated.
func (w *walk) hasCapacity() bool {
	if w.stopped() {
		w.isTruncated = true
		return false
	}
	return true
}

// compare compares two values. One of them is nil if only the other document has the key.
func (w *walk) compare(from, to []byte) {
	w.spend(1 + min(len(from), len(to))/8)
	switch {
	case bytes.Equal(from, to):
	case from == nil:
		w.rewrite(Added, nil, to)
	case to == nil:
		w.rewrite(Removed, from, nil)
	case from[0] != to[0] || !isContainer(from):
		if !isSameString(from, to) {
			w.rewrite(Changed, from, to)
		}
	case len(w.newPath) == w.limits.Depth || w.isExhausted():
		w.coarse(from, to)
	case from[0] == '{':
		w.compareObjects(from, to)
	default:
		w.compareArrays(from, to)
	}
}

func isContainer(v []byte) bool { return v[0] == '{' || v[0] == '[' }

// isSameString reports whether two values with different bytes are the same string.
func isSameString(from, to []byte) bool {
	if from[0] != '"' || to[0] != '"' {
		return false
	}
	// The first difference between two forms of one string lies within an optional escape.
	at := commonPrefix(from, to)
	hasEscape := func(v []byte) bool {
		around := v[max(at-hexEscapeSize, 0):min(at+2, len(v))]
		return bytes.Contains(around, []byte(`\u`)) || bytes.Contains(around, []byte(`\/`))
	}
	return (hasEscape(from) || hasEscape(to)) && bytes.Equal(unquote(from), unquote(to))
}

// coarse reports two JSON objects or arrays as changed without comparing their members.
func (w *walk) coarse(from, to []byte) {
	w.isTruncated = true
	w.report(Changed, from, to)
}

// rewrite reports a change other than the addition or removal of an array's item.
func (w *walk) rewrite(kind Kind, from, to []byte) {
	if n := len(w.newPath); kind == Changed && n > 0 && (w.newPath[n-1] == "/id" || w.newPath[n-1] == "/uuid") {
		w.newIDs++
	}
	w.lost += len(from) - commonPrefix(from, to)
	w.report(kind, from, to)
}

func (w *walk) report(kind Kind, from, to []byte) {
	for _, segment := range w.newPath {
		w.pathBytes -= len(segment)
	}
	if !w.hasCapacity() {
		return
	}
	d := difference{kind: kind, path: strings.Join(w.newPath, ""), from: from, to: to}
	if oldPath := strings.Join(w.oldPath, ""); kind != Added && oldPath != d.path {
		d.oldPath = oldPath
	}
	w.pathBytes += pathBytesPerChange - len(d.oldPath)
	w.differences = append(w.differences, d)
}

// at calls f with a segment appended to the current path in each document.
func (w *walk) at(oldSegment, newSegment string, f func()) {
	depth := len(w.newPath)
	w.oldPath = append(w.oldPath, "/"+oldSegment)
	w.newPath = append(w.newPath, "/"+newSegment)
	f()
	w.oldPath, w.newPath = w.oldPath[:depth], w.newPath[:depth]
}
