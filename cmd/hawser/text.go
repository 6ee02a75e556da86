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

// originText names the version that v repeats, "" for none.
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

// timestamp returns t as RFC 3339 in UTC, "" for the zero time.
func timestamp(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format(time.RFC3339Nano)
}

// clock is timestamp for a table: to the second.
func clock(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format(time.RFC3339)
}

// labelList returns labels as k=v, sorted.
func labelList(labels map[string]string) string {
	list := make([]string, 0, len(labels))
	for _, k := range slices.Sorted(maps.Keys(labels)) {
		list = append(list, k+"="+labels[k])
	}
	return strings.Join(list, ",")
}

// stateText is the state of a version, and that it is pinned.
func stateText(v hawser.Version) string {
	if v.Pinned {
		return v.State.String() + ", pinned"
	}
	return v.State.String()
}

func number(n uint64) string { return strconv.FormatUint(n, 10) }

// optional is number with nothing for 0.
func optional(n uint64) string {
	if n == 0 {
		return ""
	}
	return number(n)
}
