// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/audit"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/table"
)

// noted is a command with its note for the audit log.
type noted struct {
	Command
	note *audit.Note
}

// entries encodes each command as a separate log entry.
func (d *driver) entries(commands ...noted) (entries []Entry) {
	for _, c := range commands {
		encoded := AppendCommand(nil, c.Command)
		if c.note != nil {
			encoded = AppendNoted(nil, c.note, c.Command)
		}
		d.index++
		entries = append(entries, Entry{Index: d.index, Term: 1, Kind: EntryCommand, Data: AppendBatch(nil, BatchID{}, d.now, [][]byte{encoded})})
	}
	return entries
}

func (d *driver) apply(entries []Entry) {
	d.tb.Helper()
	if _, err := d.m.Apply(entries); err != nil {
		d.tb.Fatal(err)
	}
}

// auditLog returns the audit entries that match q, each formatted as "action subject versions
// code".
func (d *driver) auditLog(q audit.Query) (found []string) {
	d.tb.Helper()
	d.view(func(v *View) {
		log, err := audit.Of(v.Snap)
		if err != nil {
			d.tb.Fatal(err)
		}
		for more := true; more; {
			var entries []*audit.Entry
			if entries, q.After, more, err = log.Read(q, 2); err != nil {
				d.tb.Fatal(err)
			}
			for _, e := range entries {
				found = append(found, strings.TrimSpace(fmt.Sprintf("%s %s %v %v", e.Action, e.Subject.Name, e.Versions, e.Code)))
			}
		}
	})
	return found
}

// Claim: a change and its audit entry are stored atomically, and replicas store the same entries
// regardless of batching. A rejected command gets an entry, but a retry does not. Entries survive
// an aborted import. A query by version number finds only the entries that concern that version.
func TestAudit_ChangeAndEntryAreAtomic(t *testing.T) {
	one, many := newDriver(t), newDriver(t)
	archive, id := hawser.Hash{1}, inDefault("crew/a")
	note := func(action string) *audit.Note {
		return &audit.Note{Identity: "ci", Address: "10.0.0.7", Action: action, Subject: id}
	}
	save := func(seen uint64) noted {
		return noted{Command: &history.Save{Agent: id, Request: history.Request{Nonce: hawser.Nonce{byte(seen + 1)}, Seen: seen}, Content: sampleSave.Content}}
	}
	gone := &history.Delete{Agent: id, Request: history.Request{Nonce: hawser.Nonce{9}, Seen: 4}}
	all := note("delete agent")
	all.Versions = []audit.Range{{First: 1, Last: 4}}
	log := []noted{
		{&RaiseLevel{Level: table.Level2}, nil},
		{&history.ImportStart{Archive: archive}, note("restore archive")},
		{&history.ImportAbort{Archive: archive}, note("abort restore")},
		save(0), save(1), save(2), save(3),
		{&history.Remove{Agent: id, Numbers: []uint64{1, 2}}, note("remove versions")},
		{&history.Remove{Agent: id, Numbers: []uint64{4}}, note("remove the newest")},
		{&history.Pin{Agent: id, Number: 3, Pinned: true}, note("pin version")},
		{gone, all},
		{gone, all},
	}
	for _, e := range one.entries(log...) {
		one.apply([]Entry{e})
	}
	many.apply(many.entries(log...))
	a, err := one.m.Digest(t.Context())
	b, err2 := many.m.Digest(t.Context())
	if err != nil || err2 != nil || a != b {
		t.Errorf("digests %s, %s, %v, %v", a, b, err, err2)
	}
	CheckStore(t, one.m)
	for name, test := range map[string]struct {
		q    audit.Query
		want []string
	}{
		"all": {audit.Query{}, []string{
			"restore archive crew/a [] ok", "abort restore crew/a [] ok", "remove versions crew/a [{1 2}] ok",
			"remove the newest crew/a [] refused", "pin version crew/a [] ok", "delete agent crew/a [{1 4}] ok",
		}},
		"version 2":     {audit.Query{Subject: id, Version: 2}, []string{"remove versions crew/a [{1 2}] ok", "delete agent crew/a [{1 4}] ok"}},
		"refused":       {audit.Query{Refused: true}, []string{"remove the newest crew/a [] refused"}},
		"below a name":  {audit.Query{Subject: inDefault("crew/"), Version: 3}, []string{"delete agent crew/a [{1 4}] ok"}},
		"another name":  {audit.Query{Subject: inDefault("crew")}, nil},
		"somebody else": {audit.Query{Identity: "c"}, nil},
	} {
		if got := many.auditLog(test.q); !slices.Equal(got, test.want) {
			t.Errorf("%s: %q", name, got)
		}
	}
}

// Entries stay within the size limit and expire by age. Entries of rejected commands never evict
// entries of changes.
func TestAudit_IsBounded(t *testing.T) {
	d := newDriver(t)
	d.now = int64(time.Hour)
	d.must(&RaiseLevel{Level: table.Level2})
	d.must(&audit.SetSettings{MaxAge: 24 * time.Hour, MaxBytes: 1 << 20})
	d.must(&audit.Record{Notes: []audit.Note{{Action: "remove node"}}})
	refused := make([]audit.Note, 64)
	for i := range refused {
		refused[i] = audit.Note{Action: "log in", Detail: strings.Repeat("x", 500), Code: hawser.CodeUnauthenticated, Aside: true}
	}
	for range 40 {
		d.must(&audit.Record{Notes: refused})
	}
	left := d.auditLog(audit.Query{})
	if n := len(left); n < 500 || n > 1024 || left[0] != "remove node  [] ok" {
		t.Errorf("%d entries are left, the oldest is %q", n, left[0])
	}
	d.now += int64(25 * time.Hour)
	for more := true; more; {
		more = d.must(&audit.Record{}).More
	}
	if left := d.auditLog(audit.Query{}); left != nil {
		t.Errorf("%d entries are too old", len(left))
	}
	CheckStore(t, d.m)
	for _, bad := range []Command{&audit.SetSettings{}, &audit.Record{Notes: make([]audit.Note, 257)}} {
		if res := d.results(bad)[0]; hawser.CodeOf(res.Err) != hawser.CodeInvalid {
			t.Errorf("%T: %v", bad, res.Err)
		}
	}
}
