// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshot

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"os"
	"reflect"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/codec/record"
)

// txnLogItems returns the items of an archive with every item and field of format 5.
func txnLogItems() []Item {
	commit := Transaction{
		ID: hawser.TxnID{Namespace: "default", ID: "pay"}, State: hawser.TxnCommitted, Begun: 1, Deadline: 9, Decided: 2, BegunAt: 3, DecidedAt: 4,
		Participants: []Participant{{Name: "a", Vote: hawser.VoteYes, Digest: hawser.Hash{5}, Acknowledged: true, Version: 2}},
		Repeat:       TxnRepeat{Content: hawser.Hash{6}, Once: true, EarlierCommits: 7, Joined: 8},
	}
	state := []byte("paid")
	return []Item{
		&TxnLogMarker{},
		&Policy{hawser.Policy{Namespace: "default", Retention: hawser.Retention{ExpireFinishedAfter: 1}}},
		&Agent{ID: id("a"), Head: 2, Live: 2, Versions: 1},
		&Segment{ID: 1},
		&Content{Segment: 1, Content: record.EncodeKeyframe(state)},
		&Version{
			Kind: hawser.RequestSave, Segment: 1,
			Number: 2, State: hawser.VersionLive, Size: int64(len(state)), SHA256: sha256.Sum256(state), CreatedAt: testHeader.CreatedAt, Txn: "pay",
		},
		&commit,
		&TxnLog{Namespace: "default", Keep: 10, MaxBytes: 11, Since: 12, Evicted: 13},
		&TxnRollback{Agent: id("b"), Made: 15, To: 14, Time: 16, Revision: 17},
		&Decision{commit},
	}
}

// writeWork writes the items that are not nil, with a header that does not mention format 5.
func writeWork(items []Item) ([]byte, error) {
	var file bytes.Buffer
	w, err := NewWriter(&file, Header{CreatedAt: testHeader.CreatedAt, Work: true})
	for _, item := range items {
		if err == nil && item != nil {
			err = w.Append(item)
		}
	}
	err = errors.Join(err, w.Close())
	return file.Bytes(), err
}

func parsedItems(t *testing.T, a *Archive) (items []Item) {
	t.Helper()
	for encoded, err := range a.Encoded() {
		item, parseErr := ParseItem(encoded)
		if err := errors.Join(err, parseErr); err != nil {
			t.Fatal(err)
		}
		items = append(items, item)
	}
	return items
}

// Claim: a format 5 archive from an earlier build is still readable, and a purge keeps its log. A failure
// is a bug; never regenerate the file.
func TestTxnLog_Golden(t *testing.T) {
	const path = "testdata/golden-5.hawser"
	written, err := writeWork(txnLogItems())
	if err == nil && *rewrite {
		err = os.WriteFile(path, written, 0o600)
	}
	golden, readErr := os.ReadFile(path)
	if err := errors.Join(err, readErr); err != nil {
		t.Fatal(err)
	}
	for _, file := range [][]byte{written, golden} {
		a := open(t, file)
		got := parsedItems(t, a)
		if !reflect.DeepEqual(got, txnLogItems()) {
			t.Errorf("read %+v", got)
		}
		var purged bytes.Buffer
		if _, err := a.Without(t.Context(), &purged, func(hawser.AgentID) bool { return true }); err != nil {
			t.Fatal(err)
		}
		for _, a := range []*Archive{a, open(t, purged.Bytes())} {
			h, s := a.Header(), a.Summary()
			if err := verify(t, a).Err(); err != nil || h.Format() != 5 || !h.Extended || !h.Work || s.TxnLogs != 1 || s.TxnRollbacks != 1 || s.Decisions != 1 {
				t.Errorf("%+v, %+v: %v", h, s, err)
			}
		}
	}
}

// Claim: no item or field of format 5 enters an archive of an earlier format, and the marker has one place.
func TestTxnLog_NeedsMarker(t *testing.T) {
	items := txnLogItems()
	var older []Item
	for _, item := range items {
		older = append(older, WithoutTxnLog(item))
	}
	if file, err := writeWork(older); err != nil || open(t, file).Header().Format() != 4 {
		t.Fatalf("without the log: %v", err)
	}
	invalid := [][]Item{{items[0], items[0]}, {items[1], items[0]}, {older[6], items[0]}}
	for i := 5; i < len(items); i++ {
		invalid = append(invalid, append(older[:i:i], items[i]))
	}
	for i, items := range invalid {
		if _, err := writeWork(items); !errors.Is(err, hawser.ErrCorrupt) {
			t.Errorf("case %d: %v", i, err)
		}
	}
}

// Claim: a transaction's undo needs format 6, and the items for earlier formats omit it.
func TestTxnUndo_Formats(t *testing.T) {
	plain := Transaction{
		ID: hawser.TxnID{Namespace: "default", ID: "t"}, State: hawser.TxnCommitted, BegunAt: 1, DecidedAt: 2,
		Participants: []Participant{{Name: "a", Vote: hawser.VoteYes}},
	}
	marked := plain
	marked.Undo = TxnUndo{PreviousTime: 3, PreviousRev: 4, Acknowledged: 5, Permitted: true}
	for item, older := range map[Item]Item{&marked: &plain, &Decision{marked}: &Decision{plain}} {
		if got := WithoutFences(item); !reflect.DeepEqual(got, older) {
			t.Errorf("format 5 contains %+v, want %+v", got, older)
		}
		if !NeedsFences(item) {
			t.Errorf("%+v does not need format 6", item)
		}
		if got, err := ParseItem(AppendItem(nil, item)); !reflect.DeepEqual(got, item) {
			t.Errorf("got %+v, %v; want %+v", got, err, item)
		}
	}
}
