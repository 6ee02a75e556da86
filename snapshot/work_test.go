// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshot

import (
	"bytes"
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/hawserdb/hawser"
)

const goldenWork = "testdata/golden-2.hawser"

// workItems returns the work items among testItems.
func workItems() (items []Item) {
	for _, item := range testItems() {
		if item.itemType() >= typeInbox {
			items = append(items, item)
		}
	}
	return items
}

// packWork makes an archive of format 2.
func packWork(t testing.TB, items ...Item) ([]byte, error) {
	t.Helper()
	h := testHeader
	h.Work = true
	var file bytes.Buffer
	w, err := NewWriter(&file, h)
	if err != nil {
		t.Fatal(err)
	}
	for _, item := range items {
		if err := w.Append(item); err != nil {
			return nil, err
		}
	}
	err = w.Close()
	return file.Bytes(), err
}

// Every item in a format 2 archive from an earlier build is still readable. A failure is a bug;
// never regenerate the file.
func TestGolden_Work(t *testing.T) {
	var items []Item
	for _, item := range newSample().items {
		if a, ok := item.(*Agent); ok && a.ID.Name == "crewman" { // this agent is too large to commit to git
			break
		}
		items = append(items, item)
	}
	items = append(items, workItems()...)
	if *rewrite {
		file, err := packWork(t, items...)
		if err := errors.Join(err, os.WriteFile(goldenWork, file, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	file, err := os.ReadFile(goldenWork)
	if err != nil {
		t.Fatal(err)
	}
	a := open(t, file)
	if h := a.Header(); !h.Work || h.Format() != 2 {
		t.Errorf("header is %+v", h)
	}
	if r := verify(t, a); !r.OK() {
		t.Error(r.Err())
	}
	if s := a.Summary(); s.Messages != 1 || s.Sessions != 1 || s.Effects != 1 || s.Transactions != 1 || s.Cuts != 1 || s.WorkBytes == 0 {
		t.Errorf("%+v", s)
	}
	n := 0
	for encoded, err := range a.Encoded() {
		if err != nil {
			t.Fatal(err)
		}
		if n >= len(items) || !bytes.Equal(encoded, AppendItem(nil, items[n])) {
			t.Fatalf("item %d is %x", n, encoded)
		}
		n++
	}
	if n != len(items) {
		t.Errorf("%d items of %d", n, len(items))
	}
}

// An archive may hold only work items (messages, effects, transactions and cuts) and no agents. The
// writer rejects a work item in a format 1 archive, and a work item that precedes an agent.
func TestWriter_Work(t *testing.T) {
	message := workItems()[2]
	if _, err := packWork(t, message); err != nil {
		t.Error(err)
	}
	if _, err := packWork(t, message, &Agent{ID: id("a"), Head: 1, Floor: 1}); !errors.Is(err, hawser.ErrCorrupt) || !strings.Contains(err.Error(), "after the work") {
		t.Errorf("an agent after work: %v", err)
	}
	w, err := NewWriter(&bytes.Buffer{}, testHeader)
	if err != nil {
		t.Fatal(err)
	}
	if err := w.Append(message); !errors.Is(err, hawser.ErrCorrupt) || !strings.Contains(err.Error(), "format 2") {
		t.Errorf("work in format 1: %v", err)
	}
}

// A corrupt byte among the work items is detected and reported with its offset.
func TestVerify_DamagedWork(t *testing.T) {
	file, err := packWork(t, append([]Item{&Agent{ID: id("a"), Head: 1, Floor: 1}}, workItems()...)...)
	if err != nil {
		t.Fatal(err)
	}
	a := open(t, file)
	damaged := bytes.Clone(file)
	damaged[a.work+frameHeader+3] ^= 1
	if r := verify(t, open(t, damaged)); r.OK() || r.First.Offset != a.work {
		t.Errorf("%+v, the work begins at %d", r.First, a.work)
	}
}
