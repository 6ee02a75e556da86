// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshot

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/codec/record"
)

// longKey returns the i-th key of maximum length. The keys are nearly identical, so they compress
// very well.
func longKey(i int) string {
	return fmt.Sprintf("%s\x00%s%010d", strings.Repeat("n", maxName), strings.Repeat("x", maxName-10), i)
}

// A tiny compressed index that expands to gigabytes of names is rejected before they are allocated.
func TestHostile_LongIndex(t *testing.T) {
	const blocks = 10_000
	f := newForge()
	f.file = append(f.file, make([]byte, blocks*minFrame)...) // filler for the agents' data, which the test never reads
	f.trailer.table = int64(len(f.file))
	f.file = append(f.file, make([]byte, blocks*minFrame)...)
	f.trailer.index = int64(len(f.file))
	for i := 0; i < blocks; {
		var payload []byte
		for ; i < blocks && len(payload) < maxFrame-2*maxKey; i++ {
			payload = appendBlock(payload, block{first: longKey(i), length: minFrame, agents: 1}, minFrame)
		}
		f.file = appendFrame(f.file, frameIndex, int64(len(f.file)), payload)
	}
	file := f.seal(Summary{})
	var err error
	allocated := allocates(func() { _, err = Open(bytes.NewReader(file), int64(len(file))) })
	if !errors.Is(err, hawser.ErrCorrupt) || !strings.Contains(err.Error(), "the index has more than") || allocated > 3*maxIndex {
		t.Errorf("%d bytes of file, %d allocated: %v", len(file), allocated, err)
	}
	w := tableWriter{indexed: maxIndex + 1}
	if _, err := w.end(0); !errors.Is(err, hawser.ErrCorrupt) {
		t.Errorf("an index that no reader takes is written: %v", err)
	}
}

// A table block whose prefix-compressed names expand to gigabytes is rejected before they are
// allocated.
func TestHostile_LongNamesInABlock(t *testing.T) {
	const agents = 5_000
	f := newForge()
	f.file = append(f.file, make([]byte, agents*minFrame)...)
	entries := make([]Entry, agents)
	for i := range entries {
		agent, ok := splitKey(longKey(i))
		if !ok {
			t.Fatal("not a key")
		}
		entries[i] = Entry{ID: agent, Head: 1, offset: f.trailer.agents + int64(i)*minFrame, length: minFrame}
	}
	f.table(encodeTable(entries), key(entries[0].ID), agents, agents*minFrame)
	file := f.end(Summary{Deleted: agents})
	a := open(t, file)
	var err error
	allocated := allocates(func() { _, err = a.Agent(entries[0].ID) })
	if !errors.Is(err, hawser.ErrCorrupt) || !strings.Contains(err.Error(), "names are too long") || allocated > 3*maxBlockKeys {
		t.Errorf("%d bytes of file, %d allocated: %v", len(file), allocated, err)
	}
}

// Readers accept the blocks that a writer produces for names of maximum length.
func TestTable_LongNames(t *testing.T) {
	var items []Item
	for i := range 3000 {
		namespace, name := strings.Repeat("n", maxName), fmt.Sprint(10_000+i)
		items = append(items, &Agent{ID: hawser.AgentID{Namespace: namespace, Name: name}, Head: 1, Floor: 1})
	}
	if r := verify(t, open(t, pack(t, items))); r.Deleted != 3000 || len(r.Bad) != 3000 || !strings.Contains(r.Err().Error(), "a cluster would reject this item") {
		t.Errorf("%d agents, %d bad: %.300v", r.Deleted, len(r.Bad), r.Err())
	}
}

// The index of a section is limited in proportion to its stored size, and empty segments use no memory.
// The writer enforces the same limit as the reader.
func TestHostile_ManySegments(t *testing.T) {
	x := contentIndex{length: 1000}
	x.weight = baseWeight + 1000*weightPerByte - segmentWeight - 1
	for i := range uint64(1000) {
		if err := x.add(&Segment{ID: i + 1}, 0); err != nil || len(x.runs)+len(x.lone) > 0 {
			t.Fatalf("empty segment %d: %+v, %v", i, x, err)
		}
	}
	if err := x.add(&Content{Segment: 1000}, 1); err != nil {
		t.Fatal(err)
	}
	if err := x.add(&Content{Segment: 1000, Position: 1}, 2); !errors.Is(err, hawser.ErrCorrupt) {
		t.Errorf("one content more: %v", err)
	}

	w, err := NewWriter(&bytes.Buffer{}, testHeader)
	if err != nil {
		t.Fatal(err)
	}
	if err := w.Append(&Agent{ID: id("a"), Head: 1}); err != nil {
		t.Fatal(err)
	}
	w.indexed = 2 * baseWeight
	if err := w.Close(); !errors.Is(err, hawser.ErrCorrupt) || !strings.Contains(err.Error(), "readers would reject") {
		t.Error(err)
	}
}

// An oversized content makes its version unreadable, but the reader allocates little memory for it.
func TestHostile_BombsInContents(t *testing.T) {
	enc, err := zstd.NewWriter(nil, zstd.WithSingleSegment(true), zstd.WithEncoderCRC(false))
	if err != nil {
		t.Fatal(err)
	}
	data := enc.EncodeAll(make([]byte, 64<<20), nil)
	for _, size := range []uint64{1, 1 << 20, 64<<20 - 1, hawser.MaxStateSize + 1, math.MaxInt64} {
		agent := &Agent{ID: id("a"), Head: 1, Live: 1, Versions: 1}
		content := &Content{
			Segment: 1,
			Kind:    record.Keyframe, Encoding: record.Zstd, Size: size, Data: data, CRC32C: record.Checksum(data),
		}
		v := &Version{Number: 1, Size: 64 << 20, State: hawser.VersionLive, Kind: hawser.RequestSave, Segment: 1}
		f := newForge()
		s := f.section(agent, &Segment{ID: 1}, content, v)
		f.table(encodeTable([]Entry{{ID: agent.ID, Head: 1, Live: 1, Versions: 1, offset: s.offset, length: s.length}}), key(agent.ID), 1, s.length)
		file := f.end(Summary{Agents: 1})
		var err error
		allocated := allocates(func() { err = openAndVerify(t, file) })
		if !expected(err) || err == nil || allocated > 80<<20 {
			t.Errorf("claims %d: %d bytes allocated, %v", size, allocated, err)
		}
	}
}

// frames returns the offsets of a file's frames, followed by the end of the last frame.
func frames(t *testing.T, file []byte) []int64 {
	t.Helper()
	a := open(t, file)
	end := a.trailer.size - int64(trailerSize)
	at := []int64{a.begin}
	for next := a.begin; next < end; at = append(at, next) {
		h, _, err := readFrameHeader(a.r, next, end)
		if err != nil {
			t.Fatal(err)
		}
		next += h.length()
	}
	return at
}

// reseal replaces a file's trailer with t and a valid checksum.
func reseal(file []byte, t trailer) []byte {
	t.size = int64(len(file) + trailerSize)
	return appendTrailer(slices.Clip(file), t)
}

// Missing frames are detected, even if the trailer was rewritten to match the rest of the file.
func TestHostile_FramesMissing(t *testing.T) {
	file := pack(t, newSample().items)
	at := frames(t, file)
	whole := open(t, file).trailer
	for i := range len(at) - 1 {
		for name, left := range map[string][]byte{
			"cut before": file[:at[i]],
			"without":    slices.Concat(file[:at[i]], file[at[i+1]:at[len(at)-1]]),
		} {
			gone := at[len(at)-1] - int64(len(left))
			moved := whole
			for _, offset := range []*int64{&moved.agents, &moved.table, &moved.index, &moved.summary} {
				if *offset > at[i] {
					*offset = max(*offset-gone, at[i])
				}
			}
			for _, trailer := range []trailer{whole, moved} {
				if err := openAndVerify(t, reseal(left, trailer)); !errors.Is(err, hawser.ErrCorrupt) || !strings.Contains(err.Error(), "offset") {
					t.Errorf("%s the frame at %d: %v", name, at[i], err)
				}
			}
		}
	}
}

// Wrong offsets in the trailer are rejected, even with a valid checksum.
func TestHostile_TrailerOffsets(t *testing.T) {
	file := small(t)
	body := len(file) - trailerSize
	crafted := []int64{0, -1, 1, math.MaxInt64, math.MinInt64, int64(body), int64(len(file)), 1 << 44}
	for _, at := range frames(t, file) {
		crafted = append(crafted, at, at+1, at-1)
	}
	for field := range 5 {
		for _, offset := range crafted {
			b := bytes.Clone(file)
			place := b[body+4+8*field:]
			if int64(binary.BigEndian.Uint64(place)) == offset {
				continue
			}
			binary.BigEndian.PutUint64(place, uint64(offset))
			sum := len(b) - len(endMagic) - 4
			binary.BigEndian.PutUint32(b[sum:], record.Checksum(b[body:sum]))
			if err := openAndVerify(t, b); !errors.Is(err, hawser.ErrCorrupt) || !strings.Contains(err.Error(), "offset") {
				t.Errorf("field %d is %d: %v", field, offset, err)
			}
		}
	}
}
