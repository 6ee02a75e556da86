// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package increment_test

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/internal/increment"
	"github.com/hawserdb/hawser/snapshot"
)

// These sizes are from the format of archives.
const trailerSize, frameHeaderSize = 88, 16

// baseHeader is the header of an archive that the test increments continue.
var baseHeader = snapshot.Header{ClusterID: header.ClusterID, Generation: 1, CreatedAt: time.Unix(1, 0), Work: true, Position: header.From}

func archiveOf(t *testing.T, h snapshot.Header, items ...snapshot.Item) []byte {
	t.Helper()
	var file bytes.Buffer
	w, err := snapshot.NewWriter(&file, h)
	for _, item := range items {
		err = errors.Join(err, w.Append(item))
	}
	if err := errors.Join(err, w.Close()); err != nil {
		t.Fatal(err)
	}
	return file.Bytes()
}

// agentWith returns an Agent item, a Segment item, its content and a version of that content.
func agentWith(name string, segment uint64) []snapshot.Item {
	state := []byte("state")
	return []snapshot.Item{
		&snapshot.Agent{ID: hawser.AgentID{Namespace: "default", Name: name}, Head: 1, Live: 1, Versions: 1},
		&snapshot.Segment{ID: segment, Shared: true},
		&snapshot.Content{Segment: segment, Content: record.EncodeKeyframe(state)},
		&snapshot.Version{
			Kind: hawser.RequestSave, Segment: segment,
			Number: 1, Size: int64(len(state)), SHA256: sha256.Sum256(state), State: hawser.VersionLive, CreatedAt: time.Unix(1, 0),
		},
	}
}

// Claim: the merge fails if the full archive has fewer items of some kind than its summary counts.
func TestReplay_ComparesCounts(t *testing.T) {
	id := hawser.AgentID{Namespace: "default", Name: "z"}
	base := archiveOf(t, baseHeader, append(agentWith("z", 5),
		&snapshot.Message{Agent: id, Number: 1, SentAt: time.Unix(1, 0), From: hawser.VersionRef{Agent: id, Number: 1}}, &snapshot.Inbox{ID: id, Last: 1})...)
	if _, err := restoreOn(t, base, sample(t)); err != nil {
		t.Fatal(err)
	}
	offset := base[len(base)-trailerSize+28:][:8]
	for tag, want := range map[byte]string{1: "agents", 3: "versions", 10: "contents", 17: "messages"} {
		forged := bytes.Clone(base)
		frame := forged[binary.BigEndian.Uint64(offset) : len(base)-trailerSize]
		payload := frame[frameHeaderSize:]
		for rest := payload; len(rest) > 0; {
			if rest[0] == tag {
				rest[1]++
			}
			_, n := binary.Uvarint(rest[1:])
			rest = rest[1+n:]
		}
		binary.BigEndian.PutUint32(frame[12:], record.Checksum(slices.Concat(offset, frame[:12], payload)))
		if _, err := restoreOn(t, forged, sample(t)); !errors.Is(err, hawser.ErrCorrupt) || !strings.Contains(err.Error(), "read 1 "+want) {
			t.Errorf("%s: %v", want, err)
		}
	}
}

// Claim: an increment may refer to any content of the full archive, even to that of a later agent. A content
// that no file has is an error.
func TestReplay_FindsContentsOfOtherAgents(t *testing.T) {
	base := archiveOf(t, baseHeader, agentWith("z", 5)...)
	for segment, exists := range map[uint64]bool{5: true, 6: false} {
		id, items := hawser.AgentID{Namespace: "default", Name: "a"}, agentWith("a", segment)
		users := []hawser.AgentID{id}
		a, err := restoreOn(t, base, encode(t, func(w *increment.Writer) error {
			return errors.Join(w.Put(increment.CompleteKey(id), users), w.Put(increment.AgentKey(id), users, items[0]), w.Put(increment.VersionKey(id, 1), users, items[3]))
		}))
		if !exists {
			if !errors.Is(err, hawser.ErrCorrupt) {
				t.Errorf("a missing segment: %v", err)
			}
			continue
		}
		if err != nil {
			t.Fatal(err)
		}
		if report, err := a.Verify(t.Context(), nil); err != nil || !report.OK() || report.Versions != 2 {
			t.Errorf("got %+v, %v", report, err)
		}
	}
}

// Claim: the result keeps the predecessor of the cluster from the full archive. Its tokens and rules count as
// withheld until an increment sets them.
func TestReplay_KeepsHeader(t *testing.T) {
	h := baseHeader
	h.Continues, h.AccessWithheld = [16]byte{7}, true
	withAccess := encode(t, func(w *increment.Writer) error { return w.Put(increment.AccessKey(), nil, &snapshot.Enforcement{}) })
	for setsAccess, file := range map[bool][]byte{false: sample(t), true: withAccess} {
		a, err := restoreOn(t, archiveOf(t, h), file)
		if err != nil {
			t.Fatal(err)
		}
		want := header.Archive()
		want.Continues, want.Access, want.AccessWithheld = h.Continues, setsAccess, !setsAccess
		if a.Header() != want {
			t.Errorf("got %+v, want %+v", a.Header(), want)
		}
	}
}

// Claim: the remembered transactions keep the order of a full archive, so that the merge reads them
// sequentially however many namespaces there are.
func TestReplay_KeepsTransactionsByNamespace(t *testing.T) {
	var items []snapshot.Item
	for _, namespace := range []string{"a", "b"} {
		for i, id := range []string{"older", "newer"} {
			items = append(items, &snapshot.Transaction{
				ID: hawser.TxnID{Namespace: namespace, ID: id}, Past: true, State: hawser.TxnCommitted, Begun: 1, Deadline: 2, Decided: 2,
				BegunAt: 1, DecidedAt: uint64(2 + i), Participants: []snapshot.Participant{{Name: "x", Vote: hawser.VoteYes, Acknowledged: true}},
			})
		}
	}
	a, err := restoreOn(t, archiveOf(t, baseHeader, items...), encode(t, func(*increment.Writer) error { return nil }))
	if err != nil {
		t.Fatal(err)
	}
	if want := archiveOf(t, header.Archive(), items...); a.SHA256() != sha256.Sum256(want[:len(want)-trailerSize]) {
		t.Error("the result differs from a full archive")
	}
}

// Claim: if a purge has rewritten only the increment in which an agent consumed its messages, a later agent
// of that name gets none of those messages, and their numbers are not used again.
func TestReplay_PurgeRevivesNoMessage(t *testing.T) {
	id := hawser.AgentID{Namespace: "default", Name: "z"}
	users := []hawser.AgentID{id}
	message := func(number uint64) *snapshot.Message {
		return &snapshot.Message{Agent: id, Number: number, SentAt: time.Unix(1, 0), From: hawser.VersionRef{Agent: id, Number: 1}}
	}
	send := func(w *increment.Writer, number uint64) error {
		return errors.Join(w.Put(increment.MessageKey(id, number), users, message(number)), w.Put(increment.InboxKey(id), users, &snapshot.Inbox{ID: id, Last: number}))
	}
	nth := func(n uint64, fill func(*increment.Writer) error) []byte {
		h := header
		h.To.Offset += n
		return encodeWith(t, h, fill)
	}
	consumed, err := increment.NewReader(bytes.NewReader(nth(1, func(w *increment.Writer) error {
		return errors.Join(w.Put(increment.MessageKey(id, 1), users), w.Put(increment.MessageKey(id, 2), users))
	})))
	var purged bytes.Buffer
	if err != nil || increment.Without(&purged, consumed, func(hawser.AgentID) bool { return true }) != nil {
		t.Fatal("cannot purge the increment: ", err)
	}
	base := archiveOf(t, baseHeader, append(agentWith("z", 5), message(1), &snapshot.Inbox{ID: id, Last: 1})...)
	for hasNewMessage, want := range map[bool]string{false: "[inbox  2]", true: "[message 3 inbox z 3 inbox  2]"} {
		a, err := restoreOn(t, base, nth(0, func(w *increment.Writer) error { return send(w, 2) }), purged.Bytes(), nth(2, func(w *increment.Writer) (err error) {
			if hasNewMessage {
				err = send(w, 3)
			}
			return errors.Join(err, w.Put(increment.CompleteKey(id), users), w.Put(increment.AgentKey(id), users, &snapshot.Agent{ID: id, Head: 2, Floor: 2, Deleted: 1}))
		}))
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for encoded, err := range a.Encoded() {
			if err != nil {
				t.Fatal(err)
			}
			switch item, _ := snapshot.ParseItem(encoded); item := item.(type) {
			case *snapshot.Message:
				got = append(got, fmt.Sprint("message ", item.Number))
			case *snapshot.Inbox:
				got = append(got, fmt.Sprint("inbox ", item.ID.Name, " ", item.Last))
			}
		}
		if fmt.Sprint(got) != want {
			t.Errorf("got %v, want %s", got, want)
		}
	}
}
