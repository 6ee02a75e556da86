// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hawserdb/hawser"
)

// originText returns the version that v was copied from, or "" if there is none.
func originText(v hawser.Version) string {
	if v.Origin.IsZero() {
		return ""
	}
	return v.Origin.String()
}

func refTexts(refs []hawser.VersionRef) []string {
	texts := make([]string, len(refs))
	for i, ref := range refs {
		texts[i] = ref.String()
	}
	return texts
}

// timestamp formats t as RFC 3339 in UTC, with fractional seconds. It returns "" for the zero time.
func timestamp(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format(time.RFC3339Nano)
}

// clock is like [FormatTimestamp] with whole seconds, for tables.
func clock(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format(time.RFC3339)
}

// labelList formats labels as a sorted, comma-separated list of k=v.
func labelList(labels map[string]string) string {
	list := make([]string, 0, len(labels))
	for _, k := range slices.Sorted(maps.Keys(labels)) {
		list = append(list, k+"="+labels[k])
	}
	return strings.Join(list, ",")
}

// stateText returns the state of a version, followed by ", pinned" if it is pinned.
func stateText(v hawser.Version) string {
	if v.Pinned {
		return v.State.String() + ", pinned"
	}
	return v.State.String()
}

func number(n uint64) string { return strconv.FormatUint(n, 10) }

// optional formats n in decimal, or returns "" for 0.
func optional(n uint64) string {
	if n == 0 {
		return ""
	}
	return number(n)
}
