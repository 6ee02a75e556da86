// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cmdutil

import (
	"testing"
	"time"
)

// Claim: common time formats are accepted, and the result is never in the future.
func TestParsePastTime(t *testing.T) {
	zone := time.FixedZone("", 3600)
	now := time.Date(2026, 3, 1, 12, 30, 0, 0, zone)
	for text, want := range map[string]string{
		"12:05": "2026-03-01T11:05:00Z", "12:30": "2026-03-01T11:30:00Z", "12:31": "2026-02-28T11:31:00Z", "00:00:07": "2026-02-28T23:00:07Z",
		"2026-02-20T14:05": "2026-02-20T13:05:00Z", "2026-02-20 14:05:09": "2026-02-20T13:05:09Z", "2026-02-20T14:05:00Z": "2026-02-20T14:05:00Z",
		"2026-02-20T14:05:00+05:00": "2026-02-20T09:05:00Z",
		"20260220T140509Z":          "2026-02-20T14:05:09Z", "20260220T140509+0500": "2026-02-20T09:05:09Z", "20260220T140509": "2026-02-20T13:05:09Z",
	} {
		if at, err := parsePastTime(text, now); err != nil || FormatTime(at) != want {
			t.Errorf("%s is %s, %v; want %s", text, FormatTime(at), err, want)
		}
	}
	for _, text := range []string{"", "now", "25:00", "14", "2026-02-30T10:00", "2026-03-01T12:31", "2027-01-01T00:00:00Z", "20270101T000000Z"} {
		if at, err := parsePastTime(text, now); err == nil {
			t.Errorf("%q is taken for %s", text, FormatTime(at))
		}
	}
}

// Claim: both an age and a local clock time are accepted.
func TestParseTime(t *testing.T) {
	now := time.Date(2026, 3, 1, 3, 10, 0, 0, time.UTC)
	for text, want := range map[string]string{
		"": "0001-01-01T00:00:00Z", "05:00": "2026-03-01T03:00:00Z", "05:12": "2026-02-28T03:12:00Z",
		"90m": "2026-03-01T01:40:00Z", "1d": "2026-02-28T03:10:00Z", "2026-01-31T08:00:00Z": "2026-01-31T08:00:00Z",
	} {
		at, err := ParseTime("since", text, now.In(time.FixedZone("", 7200)))
		if got := at.UTC().Format(time.RFC3339); err != nil || got != want {
			t.Errorf("%q is %s, want %s; %v", text, got, want, err)
		}
	}
	for _, text := range []string{"yesterday", "25:00", "-1h", "3"} {
		if at, err := ParseTime("since", text, now); err == nil {
			t.Errorf("%q is %s", text, at)
		}
	}
}

// Claim: "--since 03:00 --until 03:30" means half an hour, even before the period is over and
// across midnight.
func TestParseEnd(t *testing.T) {
	now := time.Date(2026, 3, 1, 3, 10, 0, 0, time.UTC)
	for _, test := range []struct{ since, until, want string }{
		{"02:00", "03:00", "2026-03-01T03:00:00Z"},
		{"03:00", "03:30", "0001-01-01T00:00:00Z"},
		{"23:50", "00:10", "2026-03-01T00:10:00Z"},
		{"04:00", "05:00", "2026-02-28T05:00:00Z"},
		{"1h", "2h", "2026-03-01T01:10:00Z"}, // the end precedes the start, which the caller rejects
		{"1h", "", "0001-01-01T00:00:00Z"},
	} {
		since, err := ParseTime("since", test.since, now)
		if err != nil {
			t.Fatal(err)
		}
		until, err := ParseEnd("until", test.until, since, now)
		if got := until.UTC().Format(time.RFC3339); err != nil || got != test.want {
			t.Errorf("from %s to %s ends at %s, want %s; %v", test.since, test.until, got, test.want, err)
		}
	}
}
