// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"encoding/json"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/erasure"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/thread"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/increment"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// Claim: after an erasure has succeeded, no version in the cluster or in the purged backups contains the
// person's marker, except in shared data that a warning names. The other agents are unchanged. Method:
// generate conversations whose agents are live, deleted, or only in a full backup or an increment. Erase
// each like an operator, who also erases the agents that a failed erasure names.
func TestErasure_LeavesNoMarker(t *testing.T) {
	testutil.Medium(t)
	t.Parallel()
	r := rand.New(rand.NewPCG(testutil.Seed(t), 0))
	o, dir := operator{t, startWithBackups(t)}, t.TempDir()
	erased, kept := generateConversations(r)
	all := slices.Concat(erased, kept)
	o.storeWithBackups(all, dir)

	before, warnings := o.markersInCluster(), map[string]string{}
	wantMarkers(t, "the cluster", before, all, fateDeleted)
	for _, c := range erased {
		first := c.agents[0]
		if c.isThread && max(first.fate, c.agents[1].fate) <= fateDeleted && r.IntN(3) == 0 {
			first = c.agents[1]
		}
		erase := []eraser{o.eraseByCommand, o.eraseByLibrary}[r.IntN(2)]
		warnings[c.marker] = erase.finish(t, first.name)
		if c.needsBackupWarning() && !strings.Contains(warnings[c.marker], "only in backups") {
			t.Errorf("the erasure of %s is silent about its parts in backups: %s", first.name, warnings[c.marker])
		}
	}
	wantErased(t, "the cluster", before, o.markersInCluster(), erased, warnings)

	before = markersInBackups(t, dir)
	wantMarkers(t, "the backups", before, all, fateExpired)
	for _, c := range erased {
		warnings[c.marker] = o.eraserOfBackups(dir).finish(t, c.agents[0].name)
	}
	wantErased(t, "the backups", before, markersInBackups(t, dir), erased, warnings)
}

// needsBackupWarning reports whether the nodes cannot find a part that exists only in backups.
func (c conversation) needsBackupWarning() bool {
	isHidden := func(a storedAgent) bool { return a.fate == fateExpired && !a.isForeign }
	return (c.isCustom || !c.hasNamedParts) && slices.ContainsFunc(c.agents[1:], isHidden)
}

// storeWithBackups gives each agent its fate, and writes a full backup and two increments.
func (o operator) storeWithBackups(conversations []conversation, dir string) {
	o.t.Helper()
	forEach := func(do func(*client.Agent, storedAgent, string) error) {
		for _, c := range conversations {
			for _, a := range c.agents {
				if a.fate != fateAbsent {
					cmdtest.NoError(o.t, do(o.Client().Agent(a.name), a, c.marker))
				}
			}
		}
	}
	// step saves the late or the early agents, and removes the expired agents of the previous step.
	for step, flags := range []string{"", " --incremental", " --incremental"} {
		forEach(func(agent *client.Agent, a storedAgent, marker string) (err error) {
			savedAt := map[bool]int{false: 0, true: 1}[a.isLate]
			switch {
			case step == savedAt:
				_, err = agent.Save(o.t.Context(), []byte(strings.ReplaceAll(a.state, "MARKER", marker)), append(a.options, client.ContentType(a.contentType))...)
			case step == savedAt+1 && a.fate == fateDeleted:
				err = agent.Delete(o.t.Context())
			case step == savedAt+1 && a.fate == fateExpired: // the nodes have no backup location, so this leaves the backups
				err = agent.Delete(o.t.Context(), client.Purge())
			}
			return err
		})
		o.types(cmdutil.ExitOK, "", "backup now --backup-to "+dir+flags)
	}
}

// eraser erases one name. It returns the agents that a failure names, and the warnings.
type eraser func(name string) (remaining []string, warnings string)

// finish erases a name, and then each agent that a failure names. It returns all warnings.
func (erase eraser) finish(t *testing.T, name string) string {
	t.Helper()
	var all strings.Builder
	for names := []string{name}; len(names) > 0; names = names[1:] {
		remaining, warnings := erase(names[0])
		if all.WriteString(warnings); all.Len() > 1<<20 {
			t.Fatalf("the erasure of %s does not end: %q remain", name, remaining)
		}
		all.WriteString("\n")
		names = append(names, slices.DeleteFunc(remaining, func(name string) bool { return slices.Contains(names[1:], name) })...)
	}
	return all.String()
}

func (o operator) eraseByLibrary(name string) ([]string, string) {
	report, err := erasure.Erase(o.t.Context(), o.Client(), name)
	if isIncomplete := hawser.ReasonOf(err) == hawser.ReasonErasureIncomplete; isIncomplete != (len(report.Remaining) > 0) || err != nil && !isIncomplete {
		o.t.Fatalf("the erasure of %s leaves %q, and returns the error %v", name, report.Remaining, err)
	}
	return report.Remaining, strings.Join(report.Warnings, "\n")
}

func (o operator) eraseByCommand(name string) ([]string, string) {
	return o.reportOf(o.run(nil, "agent", "delete", "--purge", "-o", "json", name))
}

func (o operator) eraserOfBackups(dir string) eraser {
	return func(name string) ([]string, string) {
		got := o.run(nil, "snapshot", "purge", "-o", "json", dir, name)
		if got.Code != cmdutil.ExitNotFound {
			return o.reportOf(got)
		}
		_, hint, _ := strings.Cut(got.Stderr, "are not purged: ")
		return regexp.MustCompile(`[\w/:-]+`).FindAllString(strings.Split(hint, `"`)[0], -1), got.Stderr
	}
}

// reportOf returns the remaining agents and the warnings of a command. It checks that the command has
// failed if and only if agents remain.
func (o operator) reportOf(got cmdtest.Result) ([]string, string) {
	o.t.Helper()
	var r thread.Remains
	err := json.Unmarshal([]byte(got.Stdout), &r)
	remaining, want := slices.Concat(r.RestOfThreads, r.RestOfRuns, r.Recipients), cmdutil.ExitOK
	if len(remaining) > 0 {
		want = cmdutil.ExitConflict
	}
	if err != nil || got.Code != want {
		o.t.Fatalf("the command exits with %d, want %d and JSON:\n%s%s", got.Code, want, got.Stdout, got.Stderr)
	}
	return remaining, got.Stderr
}

// markers maps the name of an agent to the markers in its versions.
type markers map[string][]string

var markerPattern = regexp.MustCompile(`marker-\d+`)

func (m markers) add(name string, data []byte) {
	if found := markerPattern.FindAllString(string(data), -1); len(found) > 0 {
		m[name] = append(m[name], found...)
	}
}

func (o operator) markersInCluster() markers {
	o.t.Helper()
	ctx, found := o.t.Context(), markers{}
	for a, err := range o.Client().Agents(ctx, "") {
		cmdtest.NoError(o.t, err)
		cp, err := o.Client().Agent(a.ID.Name).Restore(ctx)
		cmdtest.NoError(o.t, err)
		found.add(a.ID.Name, cp.State)
	}
	for d, err := range o.Client().DeletedAgents(ctx, "") {
		cmdtest.NoError(o.t, err)
		cp, err := o.Client().Agent(d.ID.Name).RestoreDeleted(ctx)
		cmdtest.NoError(o.t, err)
		found.add(d.ID.Name, cp.State)
	}
	return found
}

// markersInBackups reads each file alone, because a restore of a chain omits some agents that its files contain.
func markersInBackups(t *testing.T, dir string) markers {
	t.Helper()
	found := markers{}
	l, err := backupstore.ListAll(t.Context(), backupstore.Directory(dir), "", time.Time{})
	cmdtest.NoError(t, err)
	if len(l.Archives) != 1 || len(l.Increments) != 2 {
		t.Fatalf("the location has %d archives and %d increments, want 1 and 2", len(l.Archives), len(l.Increments))
	}
	a, closeFile, err := backupstore.Open(t.Context(), backupstore.Directory(dir), l.Archives[0].Name, nil)
	cmdtest.NoError(t, err)
	for e, err := range a.Agents("", "") {
		cmdtest.NoError(t, err)
		h, err := a.History(e)
		cmdtest.NoError(t, err)
		for v, err := range h.Versions() {
			cmdtest.NoError(t, err)
			state, err := h.Materialise(v)
			cmdtest.NoError(t, err)
			found.add(e.ID.Name, state)
		}
	}
	cmdtest.NoError(t, closeFile())
	for _, f := range l.Increments {
		file, err := os.Open(filepath.Join(dir, f.Name))
		cmdtest.NoError(t, err)
		r, err := increment.NewReader(io.NewSectionReader(file, 0, f.Size))
		cmdtest.NoError(t, err)
		for rec, err := range r.Records() {
			cmdtest.NoError(t, err)
			name := "no agent"
			if len(rec.Users) > 0 {
				name = rec.Users[0].Name
			}
			found.add(name, rec.Value)
		}
		cmdtest.NoError(t, file.Close())
	}
	return found
}

// wantMarkers checks that a scan has found the marker of each agent whose fate is at most last.
func wantMarkers(t *testing.T, where string, found markers, conversations []conversation, last fate) {
	t.Helper()
	for _, c := range conversations {
		for _, a := range c.agents {
			if slices.Contains(found[a.name], c.marker) != (a.fate <= last) {
				t.Fatalf("%s, with the fate %d, has the markers %q in %s", a.name, a.fate, found[a.name], where)
			}
		}
	}
}

// wantErased checks that the erasures have removed the markers of their conversations, and no others.
func wantErased(t *testing.T, where string, before, after markers, erased []conversation, warnings map[string]string) {
	t.Helper()
	want := maps.Clone(before)
	for _, c := range erased {
		for _, a := range c.agents {
			if a.sharedAs == "" && !a.isForeign {
				delete(want, a.name)
			} else if len(after[a.name]) > 0 && !strings.Contains(warnings[c.marker], a.sharedAs) {
				t.Errorf("%s remains in %s, but the erasure has not named %s: %s", a.name, where, a.sharedAs, warnings[c.marker])
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(before)) {
		if !slices.Equal(after[name], want[name]) {
			t.Errorf("%s has the markers %q in %s, want %q", name, after[name], where, want[name])
		}
	}
}
