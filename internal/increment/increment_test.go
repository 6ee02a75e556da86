// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package increment_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/internal/increment"
	"github.com/hawserdb/hawser/internal/storage/engine"
	"github.com/hawserdb/hawser/snapshot"
)

var header = increment.Header{
	ClusterID: [16]byte{1}, Generation: 1, Revision: 7, CreatedAt: time.Unix(9, 0).UTC(),
	From: snapshot.Position{Offset: 8, Time: 1}, To: snapshot.Position{Offset: 90, Time: 2},
}

func encode(t testing.TB, fill func(*increment.Writer) error) []byte {
	t.Helper()
	return encodeWith(t, header, fill)
}

func encodeWith(t testing.TB, h increment.Header, fill func(*increment.Writer) error) []byte {
	t.Helper()
	var file bytes.Buffer
	w, err := increment.NewWriter(&file, h)
	if err := errors.Join(err, fill(w), w.Close()); err != nil {
		t.Fatal(err)
	}
	return file.Bytes()
}

// sample returns an increment that creates one agent with an inbox and a journal.
func sample(t testing.TB) []byte {
	t.Helper()
	id, state := hawser.AgentID{Namespace: "default", Name: "a"}, []byte(strings.Repeat("state ", 40))
	users := []hawser.AgentID{id}
	content := record.Content{Kind: record.Keyframe, Encoding: record.Raw, Size: uint64(len(state)), CRC32C: record.Checksum(state), Data: state}
	version := hawser.Version{Number: 1, Size: int64(len(state)), State: hawser.VersionLive, CreatedAt: time.Unix(1, 0)}
	return encode(t, func(w *increment.Writer) error {
		return errors.Join(
			w.Put(increment.CompleteKey(id), users),
			w.Put(increment.AgentKey(id), users, &snapshot.Agent{ID: id, Head: 1, Live: 1, Versions: 1}),
			w.Put(increment.VersionKey(id, 1), users, &snapshot.Version{Version: version, Kind: hawser.RequestSave, Segment: 1}),
			w.Put(increment.SegmentKey(1), users, &snapshot.Segment{ID: 1}),
			w.Put(increment.ContentKey(1, 0), users, &snapshot.Content{Segment: 1, Content: content}),
			w.Put(increment.InboxKey(id), users, &snapshot.Inbox{ID: id, Last: 3}),
			w.Put(increment.OwnerKey(id), users, &snapshot.Journal{Number: 1, Owner: id}),
			w.Put(increment.JournalKey(1), nil, &snapshot.Journal{Number: 1}),
			w.Put(increment.FloorKey("default"), nil, &snapshot.Floor{Namespace: "default", Number: 5}),
			w.Put(increment.PolicyKey("default", "gone"), nil),
		)
	})
}

func decode(file []byte) (records []increment.Record, err error) {
	r, err := increment.NewReader(bytes.NewReader(file))
	if err != nil {
		return nil, err
	}
	for rec, err := range r.Records() {
		if err != nil {
			return nil, err
		}
		records = append(records, rec)
	}
	return records, nil
}

// restore applies an increment to an empty archive, and returns the resulting archive.
func restore(t *testing.T, file []byte) (*snapshot.Archive, error) {
	t.Helper()
	return restoreOn(t, archiveOf(t, baseHeader), file)
}

// restoreOn applies increments to the archive full, and returns the resulting archive.
func restoreOn(t *testing.T, full []byte, files ...[]byte) (*snapshot.Archive, error) {
	t.Helper()
	var out bytes.Buffer
	base, openErr := snapshot.Open(bytes.NewReader(full), int64(len(full)))
	db, dbErr := engine.Open("replay", engine.Options{FS: vfs.NewMem(), CacheBytes: 1 << 16, MemTableBytes: 1 << 18})
	if err := errors.Join(openErr, dbErr); err != nil {
		t.Fatal(err)
	}
	defer db.Discard()
	replay := increment.NewReplay(db, base, increment.Selection{})
	for _, file := range files {
		r, err := increment.NewReader(bytes.NewReader(file))
		if err == nil {
			err = replay.Apply(t.Context(), r)
		}
		if err != nil {
			return nil, err
		}
	}
	result, err := replay.Export(t.Context(), &out)
	if err != nil {
		return nil, err
	}
	return result.Open(bytes.NewReader(out.Bytes()))
}

// Claim: the recorded file of this format stays readable, and restores the same data.
func TestGolden(t *testing.T) {
	file, err := os.ReadFile("testdata/golden.increment")
	if err != nil {
		t.Fatal(err)
	}
	got, err := decode(file)
	if want, _ := decode(sample(t)); err != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("the records differ: %v", err)
	}
	a, err := restore(t, file)
	if err != nil {
		t.Fatal(err)
	}
	if s := a.Summary(); s.Agents != 1 || s.Versions != 1 || s.Floors != 1 || a.Header() != header.Archive() {
		t.Errorf("restored %+v, %+v", a.Header(), s)
	}
}

// Claim: records of any size survive, also if they span several frames.
func TestRecords_SpanFrames(t *testing.T) {
	var want []increment.Record
	random := rand.NewChaCha8([32]byte{})
	file := encode(t, func(w *increment.Writer) (err error) {
		for _, size := range []int{1, 300_000, 131_060, 131_072, 5} {
			rec := increment.Record{Key: increment.AccessKey(), Value: make([]byte, size)}
			_, _ = random.Read(rec.Value[:size/2])
			want, err = append(want, rec), errors.Join(err, w.Append(rec))
		}
		return err
	})
	got, err := decode(file)
	if err != nil || len(got) != len(want) {
		t.Fatal(len(got), err)
	}
	for i := range got {
		if !bytes.Equal(got[i].Value, want[i].Value) {
			t.Errorf("record %d differs", i)
		}
	}
}

func isRefusal(err error) bool {
	return errors.Is(err, hawser.ErrCorrupt) || errors.Is(err, hawser.ErrUnimplemented) || errors.Is(err, hawser.ErrTooLarge)
}

// Claim: the reader detects every changed byte, every truncation, and bytes after the end.
func TestReader_DetectsDamage(t *testing.T) {
	file := sample(t)
	for i := range file {
		changed := bytes.Clone(file)
		changed[i] ^= 1 << (i % 8)
		for what, damaged := range map[string][]byte{"changed": changed, "truncated": file[:i], "extended": append(bytes.Clone(file), file[i])} {
			if _, err := decode(damaged); !isRefusal(err) {
				t.Fatalf("%s at %d: %v", what, i, err)
			}
		}
	}
}

// Claim: a reader of archives refuses an increment by its format number, which is also what the
// released programs check first.
func TestArchiveReader_RefusesIncrement(t *testing.T) {
	file := sample(t)
	if _, err := snapshot.Open(bytes.NewReader(file), int64(len(file))); !errors.Is(err, hawser.ErrUnimplemented) || !strings.Contains(err.Error(), "is an increment") {
		t.Error(err)
	}
}

// The reader refuses arbitrary bytes without a panic.
func FuzzReader(f *testing.F) {
	f.Add(sample(f))
	f.Add(stepSample(f))
	f.Add(encode(f, func(*increment.Writer) error { return nil }))
	f.Fuzz(func(t *testing.T, file []byte) {
		if _, err := decode(file); err != nil && !isRefusal(err) {
			t.Fatal(err)
		}
	})
}

// Arbitrary records in a file with correct checksums are refused, or give an archive that opens. A purge
// of them does not panic.
func FuzzReplay(f *testing.F) {
	records, _ := decode(sample(f))
	var seed []byte
	for _, rec := range records {
		for _, part := range [][]byte{rec.Key, rec.Value} {
			seed = append(binary.BigEndian.AppendUint16(seed, uint16(len(part))), part...)
		}
	}
	f.Add(seed)
	f.Fuzz(func(t *testing.T, b []byte) {
		take := func() (part []byte) {
			n := min(int(binary.BigEndian.Uint16(append(slices.Clip(b), 0, 0))), max(len(b)-2, 0))
			b = b[min(len(b), 2):]
			part, b = b[:n], b[n:]
			return part
		}
		file := encode(t, func(w *increment.Writer) (err error) {
			for len(b) > 0 && err == nil {
				err = w.Append(increment.Record{Key: take(), Users: records[0].Users, Value: take()})
			}
			return err
		})
		if _, err := restore(t, file); err != nil && !isRefusal(err) {
			t.Fatal(err)
		}
		r, _ := increment.NewReader(bytes.NewReader(file))
		if err := increment.Without(io.Discard, r, func(hawser.AgentID) bool { return true }); err != nil && !isRefusal(err) {
			t.Fatal(err)
		}
	})
}
