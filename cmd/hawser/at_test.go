// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/snapshot"
)

// Claim: common time formats are accepted, and the result is never in the future.
func TestParseMoment(t *testing.T) {
	zone := time.FixedZone("", 3600)
	now := time.Date(2026, 3, 1, 12, 30, 0, 0, zone)
	for text, want := range map[string]string{
		"12:05": "2026-03-01T11:05:00Z", "12:30": "2026-03-01T11:30:00Z", "12:31": "2026-02-28T11:31:00Z", "00:00:07": "2026-02-28T23:00:07Z",
		"2026-02-20T14:05": "2026-02-20T13:05:00Z", "2026-02-20 14:05:09": "2026-02-20T13:05:09Z", "2026-02-20T14:05:00Z": "2026-02-20T14:05:00Z",
		"2026-02-20T14:05:00+05:00": "2026-02-20T09:05:00Z",
	} {
		if at, err := parseMoment(text, now); err != nil || clock(at) != want {
			t.Errorf("%s is %s, %v; want %s", text, clock(at), err, want)
		}
	}
	for _, text := range []string{"", "now", "25:00", "14", "2026-02-30T10:00", "2026-03-01T12:31", "2027-01-01T00:00:00Z"} {
		if at, err := parseMoment(text, now); err == nil {
			t.Errorf("%q is taken for %s", text, clock(at))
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
		at, err := parseTime("since", text, now.In(time.FixedZone("", 7200)))
		if got := at.UTC().Format(time.RFC3339); err != nil || got != want {
			t.Errorf("%q is %s, want %s; %v", text, got, want, err)
		}
	}
	for _, text := range []string{"yesterday", "25:00", "-1h", "3"} {
		if at, err := parseTime("since", text, now); err == nil {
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
		{"1h", "2h", "2026-03-01T01:10:00Z"}, // the caller rejects this
		{"1h", "", "0001-01-01T00:00:00Z"},
	} {
		since, err := parseTime("since", test.since, now)
		if err != nil {
			t.Fatal(err)
		}
		until, err := parseEnd("until", test.until, since, now)
		if got := until.UTC().Format(time.RFC3339); err != nil || got != test.want {
			t.Errorf("from %s to %s ends at %s, want %s; %v", test.since, test.until, got, test.want, err)
		}
	}
}

// Claim: a prefix, a namespace or an agent is restored to a point in time, from an archive or from
// the cluster. An agent that had no version at that time is unchanged.
func TestAt_BringsBack(t *testing.T) {
	t.Parallel()
	c := hawsertest.StartCluster(t, 1)
	run := func(code int, args ...string) result {
		t.Helper()
		got := command(t, map[string]string{"HAWSER_ENDPOINTS": c.Endpoint(0)}, args...)
		if got.code != code {
			t.Fatalf("%v: code %d, want %d\n%s%s", args, got.code, code, got.stdout, got.stderr)
		}
		return got
	}
	holds := func(agent, want string) {
		t.Helper()
		cp, err := c.Client().Agent(agent).Restore(t.Context())
		if string(cp.State) != want || (err == nil) != (want != "") {
			t.Errorf("%s has %q, want %q; %v", agent, cp.State, want, err)
		}
	}
	file := archiveFile(t, crew...) // one version per minute
	first := time.Unix(1_700_000_000, 0)
	at := func(d time.Duration) string { return clock(first.Add(d)) }
	run(codeNotFound, "snapshot", "restore", file, "--agent", "crew/planner", "--at", at(-time.Second))
	run(codeUsage, "snapshot", "restore", file, "--agent", "crew/planner", "--at", at(0), "--version", "1")
	if got := run(codeOK, "snapshot", "restore", file, "--prefix", "crew", "--at", at(-time.Second)); !strings.Contains(got.stderr, "2 agents of the archive had no version then") {
		t.Error(got.stderr)
	}
	holds("crew/planner", "")
	run(codeOK, "snapshot", "restore", file, "--prefix", "crew", "--at", at(59*time.Second))
	holds("crew/planner", "plan one")
	holds("crew/writer", "a draft")
	holds("researcher-7", "")
	run(codeOK, "snapshot", "restore", file, "--at", at(time.Minute)) // the whole namespace
	holds("crew/planner", "plan two")
	holds("researcher-7", "more notes")

	gone := &snapshot.Agent{ID: hawser.AgentID{Namespace: "default", Name: "crew/gone"}, Head: 3, Created: 1}
	later := archiveOf(t, append([][]byte{snapshot.AppendItem(nil, gone)}, itemsOf(crew[1])...))
	if got := run(codeOK, "snapshot", "restore", later, "--prefix", "crew", "--at", at(0)); !strings.Contains(got.stderr, "not restored: default/crew/gone; try") {
		t.Error(got.stderr)
	}
	if got := run(codeError, "snapshot", "restore", file); !strings.Contains(got.stderr, "--prefix") {
		t.Error(got.stderr)
	}

	agent := c.Client().Agent("own")
	var versions []hawser.Version
	for i := range 3 {
		v, err := agent.Save(t.Context(), fmt.Append(nil, "state ", i), client.Overwrite())
		if err != nil {
			t.Fatal(err)
		}
		versions = append(versions, v)
	}
	run(codeOK, "state", "rollback", "own", "--at", versions[1].CreatedAt.Format(time.RFC3339Nano))
	holds("own", "state 1")
	if got := run(codeNotFound, "state", "rollback", "own", "--at", clock(first)); !strings.Contains(got.stderr, "the oldest that is kept is 1") {
		t.Error(got.stderr)
	}
	run(codeUsage, "state", "rollback", "own")
	run(codeUsage, "state", "rollback", "own", "1", "--at", "00:00")
}
