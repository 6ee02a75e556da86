// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"bytes"
	"hash/crc32"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/snapshot"
)

// packed returns an archive that contains the machine's whole export.
func packed(t *testing.T, m *fsm.Machine) *snapshot.Archive {
	t.Helper()
	var file bytes.Buffer
	info := m.Info()
	w, err := snapshot.NewWriter(&file, snapshot.Header{Generation: 1, Revision: info.Revision, CreatedAt: time.Unix(1, 0), Work: true})
	if err != nil {
		t.Fatal(err)
	}
	for _, item := range append(archived(t, m, "", ""), exportedWork(t, m, "", "")...) {
		if err := w.AppendEncoded(item); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return opened(t, file.Bytes())
}

func opened(t *testing.T, file []byte) *snapshot.Archive {
	t.Helper()
	a, err := snapshot.Open(bytes.NewReader(file), int64(len(file)))
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// checkWithout removes about half of the agents from an archive of m, and repeats that with
// different halves. Each resulting archive must be valid and restorable. It must contain no data of
// the removed agents and all data of the other agents.
func checkWithout(t *testing.T, m *fsm.Machine) {
	t.Helper()
	a := packed(t, m)
	checkOffline(t, m, a)
	before, err := a.Verify(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	for salt := range byte(3) {
		gone := func(id hawser.AgentID) bool { return crc32.ChecksumIEEE(append([]byte(id.String()), salt))&4 == 0 }
		var file bytes.Buffer
		if _, err := a.Without(t.Context(), &file, gone); err != nil {
			t.Fatal(err)
		}
		less := opened(t, file.Bytes())
		report, err := less.Verify(t.Context(), nil)
		if err != nil || before.OK() && !report.OK() { // a script may store invalid states on purpose, so require only that a valid archive stays valid
			t.Fatal(err, report.Err())
		}
		checkOthers(t, a, less, gone)
		var items [][]byte
		for item, err := range less.Encoded() {
			if err != nil {
				t.Fatal(err)
			}
			items = append(items, item)
		}
		i := restoreItems(t, m, items)
		fsm.CheckStore(t, i.m)
		for e, err := range a.Agents("", "") {
			if err != nil {
				t.Fatal(err)
			}
			if !gone(e.ID) {
				continue
			}
			save := newSave(e.ID, "anew", "anew")
			save.Request.Seen = newestNumber(t, items)
			if res := i.apply(save)[0]; res.Err != nil || res.Number <= e.Head {
				t.Fatalf("a new agent %s begins with %d, %v; the old one had %d", e.ID, res.Number, res.Err, e.Head)
			}
			break
		}
	}
}

// checkOthers checks that the archive less has exactly the items of archive a, except those of the
// agents for which gone returns true.
func checkOthers(t *testing.T, a, less *snapshot.Archive, gone func(hawser.AgentID) bool) {
	t.Helper()
	for change, err := range snapshot.Diff(a, less) {
		if err != nil {
			t.Fatal(err)
		}
		if !gone(change.ID) {
			t.Errorf("%s differs", change.ID)
		}
	}
	for e, err := range less.Agents("", "") {
		if err != nil {
			t.Fatal(err)
		}
		if gone(e.ID) {
			t.Errorf("%s is still there", e.ID)
		}
		was, err := a.Agent(e.ID)
		if err != nil || was.Versions != e.Versions || was.Fingerprint != e.Fingerprint || was.ContentBytes != e.ContentBytes {
			t.Errorf("%+v was %+v, %v", e, was, err)
		}
	}
	for item, err := range less.Encoded() {
		if err != nil {
			t.Fatal(err)
		}
		switch item := parsedItem(t, item).(type) {
		case *snapshot.Message:
			if gone(item.Agent) {
				t.Errorf("a message of %s is still there", item.Agent)
			}
		case *snapshot.KeptMessage:
			if gone(item.Agent) {
				t.Errorf("a kept message of %s is still there", item.Agent)
			}
		case *snapshot.StepCommit:
			if gone(item.Agent) {
				t.Errorf("a step commit of %s is still there", item.Agent)
			}
		case *snapshot.Journal:
			if !item.Owner.IsZero() && gone(item.Owner) {
				t.Errorf("the journal of %s is still there", item.Owner)
			}
		}
	}
}

// newestNumber returns the highest version number in the Floor items among items. New agents of a
// namespace are numbered above that number.
func newestNumber(t *testing.T, items [][]byte) (n uint64) {
	t.Helper()
	for _, encoded := range items {
		if floor, ok := parsedItem(t, encoded).(*snapshot.Floor); ok {
			n = max(n, floor.Number)
		}
	}
	return n
}

func parsedItem(t *testing.T, encoded []byte) snapshot.Item {
	t.Helper()
	item, err := snapshot.ParseItem(encoded)
	if err != nil {
		t.Fatal(err)
	}
	return item
}

// Agents can be removed from an archive of random histories in which agents are forks of each
// other.
func TestWithout_RandomHistories(t *testing.T) {
	seed := testutil.Seed(t)
	for round := range uint64(4) {
		g := newGenerator(t, rand.New(rand.NewPCG(seed, round)))
		g.newer = true
		g.run(0, 400)
		checkWithout(t, g.m)
	}
}
