// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"strings"
	"time"

	"github.com/urfave/cli/v2"
)

const flagAt = "at"

func atFlag(usage string) cli.Flag {
	return &cli.StringFlag{Name: flagAt, Usage: usage + " `TIME`, such as 14:05 or 2026-12-20T14:05:00Z"}
}

// atOf returns the time in --at, or the zero time if the flag is not set.
func atOf(c *cli.Context) (time.Time, error) {
	if !c.IsSet(flagAt) {
		return time.Time{}, nil
	}
	return parseMoment(c.String(flagAt), time.Now())
}

// parseMoment parses a time in the past. A time without a zone uses the zone of now. A time without
// a date means its most recent occurrence.
func parseMoment(text string, now time.Time) (time.Time, error) {
	at, err := time.Parse(time.RFC3339, text)
	for _, layout := range []string{"2006-01-02T15:04:05", "2006-01-02T15:04", "2006-01-02 15:04:05", "2006-01-02 15:04"} {
		if err != nil {
			at, err = time.ParseInLocation(layout, text, now.Location())
		}
	}
	for _, layout := range []string{"15:04:05", "15:04"} {
		if err == nil {
			break
		}
		var clock time.Time
		if clock, err = time.Parse(layout, text); err != nil {
			continue
		}
		on := func(day int) time.Time {
			return time.Date(now.Year(), now.Month(), day, clock.Hour(), clock.Minute(), clock.Second(), 0, now.Location())
		}
		if at = on(now.Day()); at.After(now) {
			at = on(now.Day() - 1)
		}
	}
	switch {
	case err != nil:
		return time.Time{}, usageErrorf("--%s %q: is no time, such as 14:05, 2026-12-20T14:05 or 2026-12-20T14:05:00Z", flagAt, text)
	case at.After(now):
		return time.Time{}, usageErrorf("--%s %s: is still to come", flagAt, text)
	}
	return at, nil
}

// parseTime parses an age such as 90m or 7d, or a time in the syntax of --at. It returns the zero
// time for "".
func parseTime(flag, text string, now time.Time) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	if age, err := parseAge(flag, text); err == nil {
		return now.Add(-age), nil
	}
	at, err := parseMoment(text, now)
	if err != nil {
		return at, usageErrorf("--%s %q: is neither an age such as 90m or 7d, nor a time in the past such as 08:00 or 2026-01-31T08:00:00Z", flag, text)
	}
	return at, nil
}

// parseEnd is like [ParseTime] for the end of a period that begins at since. A time without a date
// means its first occurrence after since. If that occurrence is in the future, the period is still
// open, and the result is the zero time.
func parseEnd(flag, text string, since, now time.Time) (time.Time, error) {
	at, err := parseTime(flag, text, now)
	if err != nil || text == "" || !at.Before(since) || !isClock(text) {
		return at, err
	}
	if at = at.AddDate(0, 0, 1); at.After(now) {
		return time.Time{}, nil
	}
	return at, nil
}

// isClock reports whether text is a time without a date, such as 14:05.
func isClock(text string) bool { return strings.Contains(text, ":") && !strings.Contains(text, "-") }
