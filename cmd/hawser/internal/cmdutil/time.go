// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cmdutil

import (
	"context"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/client"
)

const (
	// Day is a day of 24 hours.
	Day  = 24 * time.Hour
	week = 7 * Day
)

// AgeFromFlag parses a flag with [ParseAge]. It returns 0 if the flag is not set.
func AgeFromFlag(c *cli.Context, flag string) (time.Duration, error) {
	if !c.IsSet(flag) {
		return 0, nil
	}
	return ParseAge(flag, c.String(flag))
}

// ParseAge parses the value of a flag that holds a retention period, such as 30d, 2w or 1d12h. The
// value consists of weeks, days of 24 hours and a Go duration, in that order. Each part is
// optional.
func ParseAge(flag, text string) (time.Duration, error) {
	if strings.HasPrefix(text, "-") {
		return 0, UsageErrorf("--%s %s: must not be negative", flag, text)
	}
	wrong := UsageErrorf("--%s %q: must be a duration of at most 292 years, such as 2w, 30d, 1d12h or 90m", flag, text)
	age, rest := time.Duration(0), text
	for _, unit := range []struct {
		name   string
		length time.Duration
	}{{"w", week}, {"d", Day}} {
		digits, after, found := strings.Cut(rest, unit.name)
		if !found {
			continue
		}
		n, err := strconv.ParseUint(digits, 10, 63)
		if err != nil || n > uint64((math.MaxInt64-age)/unit.length) {
			return 0, wrong
		}
		age, rest = age+time.Duration(n)*unit.length, after //nolint:gosec // checked for overflow above
	}
	if rest == "" && text != "" {
		return age, nil
	}
	d, err := time.ParseDuration(rest)
	if err != nil || strings.ContainsAny(rest, "+-") || d > math.MaxInt64-age {
		return 0, wrong
	}
	return age + d, nil
}

// FormatAge formats d in the syntax of [ParseAge]. It uses weeks if d is a whole number of weeks, and
// otherwise starts with days.
func FormatAge(d time.Duration) string {
	if d >= week && d%week == 0 {
		return fmt.Sprintf("%dw", d/week)
	}
	var days string
	if d >= Day {
		days = fmt.Sprintf("%dd", d/Day)
	}
	rest := (d % Day).String()
	if rest == "0s" && days != "" {
		return days
	}
	for _, none := range []string{"m0s", "h0m"} {
		if strings.HasSuffix(rest, none) {
			rest = rest[:len(rest)-2]
		}
	}
	return days + rest
}

// AtFlag returns the --at flag. Its help text begins with usage.
func AtFlag(usage string) cli.Flag {
	return &cli.StringFlag{Name: FlagAt, Usage: usage + " `TIME`, such as 14:05 or 2026-12-20T14:05:00Z"}
}

// AtFromFlag returns the time in --at, or the zero time if the flag is not set. The time must be
// in the past by this machine's clock, or by the cluster's clock, which dates the versions.
func AtFromFlag(ctx context.Context, c *cli.Context, conn *client.Client) (time.Time, error) {
	return AtByClock(c, ClusterClock(ctx, conn))
}

// AtByClock is like [AtFromFlag] for the clock of a cluster or an archive.
func AtByClock(c *cli.Context, clock Clock) (time.Time, error) {
	if !c.IsSet(FlagAt) {
		return time.Time{}, nil
	}
	return ByEitherClock(clock, func(now time.Time) (time.Time, error) { return parsePastTime(c.String(FlagAt), now) })
}

// Clock returns the time of the cluster that has dated some records, or zero if that time is unknown.
type Clock func() time.Time

// ClusterClock returns a clock that asks the cluster.
func ClusterClock(ctx context.Context, conn *client.Client) Clock {
	return func() time.Time {
		ctx, cancel := context.WithTimeout(ctx, slowCallDelay)
		defer cancel()
		status, _ := conn.Cluster().Status(ctx) // the status is zero after an error
		return status.MachineTime
	}
}

// ByEitherClock calls parse with this machine's time. If that fails and clock is ahead, it calls parse with
// the time of clock, so that the time of an existing record never counts as the future.
func ByEitherClock[T any](clock Clock, parse func(now time.Time) (T, error)) (T, error) {
	now := time.Now()
	parsed, err := parse(now)
	if err == nil {
		return parsed, nil
	}
	if later := clock(); later.After(now) {
		return parse(later.Local())
	}
	return parsed, err
}

// dateLayouts lists the accepted forms of a time with a date, besides RFC 3339. The names of backups
// begin with the compact form.
var dateLayouts = []string{
	"2006-01-02T15:04:05", "2006-01-02T15:04", "2006-01-02 15:04:05", "2006-01-02 15:04",
	"20060102T150405Z0700", "20060102T150405",
}

// parsePastTime parses a time in the past. A time without a zone uses the zone of now. A time without
// a date means its most recent occurrence.
func parsePastTime(text string, now time.Time) (time.Time, error) {
	at, err := time.Parse(time.RFC3339, text)
	for _, layout := range dateLayouts {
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
			return time.Date(now.Year(), now.Month(), day, clock.Hour(), clock.Minute(), clock.Second(), clock.Nanosecond(), now.Location())
		}
		if at = on(now.Day()); at.After(now) {
			at = on(now.Day() - 1)
		}
	}
	switch {
	case err != nil:
		return time.Time{}, UsageErrorf("--%s %q: must be a time such as 14:05, 2026-12-20T14:05 or 2026-12-20T14:05:00Z", FlagAt, text)
	case at.After(now):
		return time.Time{}, UsageErrorf("--%s %s: must not be in the future", FlagAt, text)
	}
	return at, nil
}

// ParseTime parses an age such as 90m or 7d, or a time in the syntax of --at. It returns the zero
// time for "".
func ParseTime(flag, text string, now time.Time) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	if age, err := ParseAge(flag, text); err == nil {
		return now.Add(-age), nil
	}
	at, err := parsePastTime(text, now)
	if err != nil {
		return at, UsageErrorf("--%s %q: must be an age such as 90m or 7d, or a past time such as 08:00 or 2026-01-31T08:00:00Z", flag, text)
	}
	return at, nil
}

// ParseEnd is like [ParseTime], but parses the end of a period that starts at the time since. A
// time without a date means its first occurrence after the start. If that occurrence is in the
// future, ParseEnd returns the zero time, which means "no end".
func ParseEnd(flag, text string, since, now time.Time) (time.Time, error) {
	at, err := ParseTime(flag, text, now)
	if err != nil || text == "" || !at.Before(since) || !isTimeOfDay(text) {
		return at, err
	}
	if at = at.AddDate(0, 0, 1); at.After(now) {
		return time.Time{}, nil
	}
	return at, nil
}

// NoteOpenEnd warns if [ParseEnd] has returned no end although flag is set, which also happens if the user
// swaps two times without dates.
func NoteOpenEnd(c *cli.Context, flag string, end time.Time) {
	if text := c.String(flag); text != "" && end.IsZero() {
		Notef(c.App.ErrWriter, "hawser: warning: --%s excludes nothing, because the first %s after --%s is in the future\n", flag, text, FlagSince)
	}
}

// isTimeOfDay reports whether text is a time without a date, such as 14:05.
func isTimeOfDay(text string) bool {
	return strings.Contains(text, ":") && !strings.Contains(text, "-")
}
