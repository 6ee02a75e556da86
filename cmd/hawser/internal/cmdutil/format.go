// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cmdutil

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hawserdb/hawser"
)

// formatOrigin returns the version that v was copied from, or "" if there is none.
func formatOrigin(v hawser.Version) string {
	if v.Origin.IsZero() {
		return ""
	}
	return v.Origin.String()
}

func formatRefs(refs []hawser.VersionRef) []string {
	texts := make([]string, len(refs))
	for i, ref := range refs {
		texts[i] = ref.String()
	}
	return texts
}

// FormatTimestamp formats t as RFC 3339 in UTC, with fractional seconds. It returns "" for the zero time.
func FormatTimestamp(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format(time.RFC3339Nano)
}

// RetentionPauseText describes a pause of retention that ends at the given time.
func RetentionPauseText(until time.Time) string {
	return "retention is paused after a restore, and removes nothing until " + FormatTime(until.Truncate(time.Second)) + ` or "hawser retention resume"`
}

// FormatTime is like [FormatTimestamp] for tables: a fraction always has nine digits. The time is exact, so
// that it selects the same record in --at, --since and --until.
func FormatTime(t time.Time) string {
	if t.Nanosecond() == 0 {
		return FormatTimestamp(t)
	}
	return t.UTC().Format("2006-01-02T15:04:05.000000000Z")
}

// FormatLabels formats labels as a sorted, comma-separated list of k=v.
func FormatLabels(labels map[string]string) string {
	list := make([]string, 0, len(labels))
	for _, k := range slices.Sorted(maps.Keys(labels)) {
		list = append(list, k+"="+labels[k])
	}
	return strings.Join(list, ",")
}

// FormatVersionState returns the state of a version, followed by ", pinned" if it is pinned.
func FormatVersionState(v hawser.Version) string {
	if v.Pinned {
		return v.State.String() + ", pinned"
	}
	return v.State.String()
}

// FormatUint formats n in decimal.
func FormatUint(n uint64) string { return strconv.FormatUint(n, 10) }

// FormatNonZero formats n in decimal, or returns "" for 0.
func FormatNonZero(n uint64) string {
	if n == 0 {
		return ""
	}
	return FormatUint(n)
}

// HealthReasons describes why an instance is not healthy, what it is waiting for, and its warnings.
func HealthReasons(h hawser.InstanceHealth) string {
	why := slices.Clone(h.Reasons)
	if h.Report.WaitsFor != "" {
		why = append(why, "waits for "+h.Report.WaitsFor)
	}
	for _, warning := range h.Report.Warnings {
		why = append(why, "warning: "+warning)
	}
	return strings.Join(why, "; ")
}

// HealthRole returns "owner" or "waits" for an instance.
func HealthRole(h hawser.InstanceHealth) string {
	if h.Token == 0 {
		return "waits"
	}
	return "owner"
}

// Plural formats a count with its noun, such as "1 agent" or "2 agents".
func Plural[N int | uint64](n N, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// FormatBytes formats n with a binary unit, such as "1.5 KiB".
func FormatBytes(n int64) string {
	units := []string{"B", "KiB", "MiB", "GiB", "TiB"}
	value, i := float64(n), 0
	for value >= 1024 && i < len(units)-1 {
		value, i = value/1024, i+1
	}
	if i == 0 {
		return fmt.Sprintf("%d B", n)
	}
	return fmt.Sprintf("%.1f %s", value, units[i])
}

// DocsURL is the base URL of the manual.
const DocsURL = "https://github.com/hawserdb/hawser/blob/main/docs/"

// FormatDuration formats d in whole seconds, or in whole minutes if d exceeds an hour.
func FormatDuration(d time.Duration) string {
	if d > time.Hour {
		return FormatAge(d.Round(time.Minute))
	}
	return FormatAge(d.Round(time.Second))
}
