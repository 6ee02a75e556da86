// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"encoding/json"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/cmd/hawser/internal/snapshotcmd"
	"github.com/hawserdb/hawser/internal/app/archiveview"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

// Claim: after a random history, the offline commands print what the live commands print, and every printed
// name and time selects its record. Method: each question uses cells of the printed tables, and goes to the
// cluster and to a plain, compressed, piped and encrypted, or incremental archive.
func TestReading_Properties(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	w := newReadingWorld(t)
	_, table, _ := strings.Cut(w.must("snapshot inspect %s", w.pick(w.archives...)), "\n\n")
	agents := tableRows(table)
	if len(agents) != len(w.heads) {
		t.Fatalf("inspect lists %d agents, want %d", len(agents), len(w.heads))
	}
	for _, row := range agents {
		w.checkAgent(row)
	}
	commits := 0
	for _, namespace := range readingNamespaces {
		w.askBoth(namespace, "agent list --tag all")
		w.askBoth(namespace, "agent list --tag all --tag red")
		w.askBoth(namespace, "txn list --diff --limit 3")
		for _, row := range tableRows(w.ask(namespace, "txn list --log").Stdout) {
			w.checkCommit(hawser.TxnID{Namespace: namespace, ID: row["TXN"]}, row)
			commits++
		}
	}
	if commits != len(w.parents) {
		t.Errorf("the logs list %d commits, want %d", commits, len(w.parents))
	}
	for _, file := range w.archives {
		w.checkSizes(file)
	}
}

var columnGap = regexp.MustCompile(`  +`)

// tableRows returns the cells of a table by column. Only those before a row's first empty cell are valid.
func tableRows(text string) (rows []map[string]string) {
	lines := strings.Split(strings.TrimSpace(text), "\n")
	header := columnGap.Split(lines[0], -1)
	for _, line := range lines[1:] {
		row := map[string]string{}
		for i, cell := range columnGap.Split(line, len(header)) {
			row[header[i]] = cell
		}
		rows = append(rows, row)
	}
	return rows
}

// ask runs a live command and its offline form, and requires the same output and exit code. The offline
// form gets no --namespace if the line has a full name.
func (w *readingWorld) ask(namespace, format string, args ...any) cmdtest.Result {
	w.t.Helper()
	line := fmt.Sprintf(format, args...)
	live := w.run("%s --namespace %s", line, namespace)
	if !strings.Contains(line, namespace+"/") {
		line += " --namespace " + namespace
	}
	line = strings.Join(slices.Insert(strings.Fields(line), 2, w.pick(w.archives...)), " ")
	if offline := w.run("snapshot %s", line); offline.Code != live.Code || offline.Stdout != live.Stdout {
		w.t.Fatalf("snapshot %s:\n%+v\nlive:\n%+v", line, offline, live)
	}
	return live
}

// askBoth is like ask for a table and for JSON, which it returns. The command must succeed.
func (w *readingWorld) askBoth(namespace, format string, args ...any) string {
	w.t.Helper()
	w.ask(namespace, format, args...)
	got := w.ask(namespace, format+" -o json", args...)
	if got.Code != cmdutil.ExitOK {
		w.t.Fatalf("%s: %+v", fmt.Sprintf(format, args...), got)
	}
	return got.Stdout
}

// checkAgent checks a row of "snapshot inspect".
func (w *readingWorld) checkAgent(row map[string]string) {
	namespace, name, _ := strings.Cut(row["AGENT"], "/")
	id := hawser.AgentID{Namespace: namespace, Name: name}
	numbers := w.numbers(id)
	versions := tableRows(w.ask(namespace, "state versions %s", id).Stdout)
	slices.Reverse(versions)
	if len(versions) != len(numbers) {
		w.t.Fatalf("%s has the versions %v, want %v", id, versions, numbers)
	}
	if row["OLDEST"] != versions[0]["CREATED"] || row["NEWEST"] != versions[len(versions)-1]["CREATED"] {
		w.t.Errorf("inspect prints %v, want the times of %v", row, versions)
	}
	for i, v := range versions {
		w.checkTime(hawser.VersionRef{Agent: id, Number: numbers[i]}, v["CREATED"])
	}
	oldest := w.states[hawser.VersionRef{Agent: id, Number: numbers[0]}]
	if got := w.must("snapshot extract %s %s --at %s -f -", w.pick(w.archives...), id, row["OLDEST"]); got != oldest {
		w.t.Errorf("extract of %s at %s: got %.20q, want %.20q", id, row["OLDEST"], got, oldest)
	}
	got := cmdtest.Decode[struct {
		Content json.RawMessage
		Bytes   []byte `json:"content_base64"`
	}](w.t, w.askBoth(namespace, "state get %s --at %s", id, row["OLDEST"]))
	if state := string(got.Bytes) + strings.Join(strings.Fields(string(got.Content)), ""); state != oldest {
		w.t.Errorf("the JSON of %s has the state %.20q, want %.20q", id, state, oldest)
	}
	w.askBoth(namespace, "state diff %s %d %d", id, numbers[w.random.IntN(len(numbers))], w.heads[id])
	for _, list := range []string{"agent list", "message list", "txn list --diff --agent"} {
		if full, short := w.ask(namespace, "%s %s", list, id).Stdout, w.must("%s %s --namespace %s", list, name, namespace); full != short {
			w.t.Errorf("%s %s:\n%s\nwithout the namespace:\n%s", list, id, full, short)
		}
	}
}

// checkTime checks that a version's printed time selects it. One nanosecond earlier must select its
// predecessor, or fail if that version is not stored.
func (w *readingWorld) checkTime(ref hawser.VersionRef, printed string) {
	at, err := time.Parse(time.RFC3339, printed)
	cmdtest.NoError(w.t, err)
	for _, text := range []string{printed, cmdutil.FormatTime(at.Add(-1))} {
		got := w.ask(ref.Agent.Namespace, "state get %s --at %s", ref.Agent, text)
		state, isStored := w.states[ref]
		if got.Stdout != state || (got.Code == cmdutil.ExitNotFound) == isStored {
			w.t.Errorf("%s at %s: got %.20q and %q, want %.20q", ref, text, got.Stdout, got.Stderr, state)
		}
		ref.Number--
	}
}

// checkCommit checks a row of "txn list --log".
func (w *readingWorld) checkCommit(id hawser.TxnID, row map[string]string) {
	if got := tableRows(w.ask(id.Namespace, "txn list --since %s --until %[1]s", row["DECIDED"]).Stdout); len(got) != 1 || got[0]["TXN"] != id.ID {
		w.t.Errorf("the time of %s selects %v", id, got)
	}
	diffs := cmdtest.Decode[struct {
		Diffs []struct {
			Agent, Status string
			Diff          any
			To            uint64 `json:"to_version"`
		}
	}](w.t, w.askBoth(id.Namespace, "txn show %s --diff", id)).Diffs
	for i, participant := range strings.Split(row["PARTICIPANTS"], ", ") {
		d := diffs[i]
		agent, parent := hawser.AgentID{Namespace: id.Namespace, Name: d.Agent}, w.parents[id][d.Agent]
		before, after := w.states[hawser.VersionRef{Agent: agent, Number: parent}], w.states[hawser.VersionRef{Agent: agent, Number: d.To}]
		if got := w.ask(id.Namespace, "state get %s", participant).Stdout; got != after {
			w.t.Errorf("%s of %s: got %.20q, want %.20q", participant, id, got, after)
		}
		status := "removed"
		if before != "" && after != "" {
			status = "changed"
			diff := cmdtest.Decode[any](w.t, w.must("state diff %s %d %d --namespace %s -o json", d.Agent, parent, d.To, id.Namespace))
			if !reflect.DeepEqual(d.Diff, diff) {
				w.t.Errorf("%s of %s: got %v, want %v", participant, id, d.Diff, diff)
			}
		}
		if d.Status != status {
			w.t.Errorf("%s of %s is %s, want %s", participant, id, d.Status, status)
		}
	}
}

// checkSizes checks that the prefixes and the kinds each explain 95 % of an archive, and that each printed
// prefix selects its agents.
func (w *readingWorld) checkSizes(file string) {
	size := cmdtest.Decode[snapshotcmd.ArchiveView](w.t, w.must("snapshot inspect %s -o json", file)).Size
	var ofPrefixes, ofKinds int64
	previous := size
	for _, s := range cmdtest.Decode[[]archiveview.Size](w.t, w.must("snapshot sizes %s --sort size -o json", file)) {
		if s.TotalBytes > previous {
			w.t.Errorf("%+v follows a smaller prefix", s)
		}
		previous = s.TotalBytes
		ofPrefixes += s.TotalBytes
		if got := tableRows(w.must("snapshot agent list %s %s/%s", file, s.Namespace, s.Prefix)); uint64(len(got)) != s.Agents {
			w.t.Errorf("the prefix of %+v selects %v", s, got)
		}
	}
	for _, k := range cmdtest.Decode[[]archiveview.KindSize](w.t, w.must("snapshot sizes %s --by kind -o json", file)) {
		if k.Kind != "other" {
			ofKinds += k.Bytes
		}
	}
	if min(ofPrefixes, ofKinds) < size*95/100 || max(ofPrefixes, ofKinds) > size {
		w.t.Errorf("%s has %d bytes, but its prefixes have %d, and its kinds %d", file, size, ofPrefixes, ofKinds)
	}
}
