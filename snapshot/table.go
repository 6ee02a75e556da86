// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshot

import (
	"bytes"
	"encoding/binary"
	"strings"
	"time"

	"github.com/hawserdb/hawser"
)

// Entry describes one agent in an archive's table.
type Entry struct {
	ID hawser.AgentID
	// Head is the highest version number that the agent has used, including deletes. Live is the
	// number of the head version, or 0 for a deleted agent.
	Head, Live uint64
	// Versions counts the versions in the archive.
	Versions uint64
	// ContentBytes is the total size of the versions.
	ContentBytes int64
	// Oldest and Newest are the creation times, to the millisecond, of the versions with the lowest
	// and the highest number. They are zero if there are no versions.
	Oldest, Newest time.Time
	// Fingerprint is the first 8 bytes of the head version's SHA-256.
	Fingerprint [8]byte

	offset, length int64  // location of the agent's section
	needs          []span // spans of other agents' sections that hold contents this agent needs
}

// span is a byte range of the file.
type span struct{ offset, length int64 }

func (s span) end() int64 { return s.offset + s.length }

// StoredBytes returns the size of the agent's section in the file. Contents shared with an earlier
// agent count toward that agent's section.
func (e Entry) StoredBytes() int64 { return e.length }

// Offset returns the file offset of the agent's section.
func (e Entry) Offset() int64 { return e.offset }

const (
	// blockTarget is the uncompressed size at which a table block is closed.
	blockTarget = 48 << 10
	// maxNeeds limits the spans in an entry. If an agent depends on more sections, as the source of many
	// forks can, one span covers several sections.
	maxNeeds = 1024
	maxKey   = 2*maxName + 1
	// maxBlockKeys limits the total length of a block's keys. Keys are prefix-compressed, so a
	// small block can expand to very long keys.
	maxBlockKeys = 8 << 20
	// maxIndex is the number of bytes by which the uncompressed index may exceed the offset of the table.
	// The sections of a block are larger than its index entry, so this does not limit the number of agents.
	maxIndex = 64 << 20
)

// key returns an agent's sort key. Keys sort by namespace and then by name, which is the order of
// agents in an archive.
func key(id hawser.AgentID) string { return id.Namespace + "\x00" + id.Name }

func splitKey(key string) (hawser.AgentID, bool) {
	namespace, name, found := strings.Cut(key, "\x00")
	return hawser.AgentID{Namespace: namespace, Name: name}, found && len(key) <= maxKey && validName(namespace) && validName(name)
}

// appendEntry appends the encoding of e. before is the key of the previous entry in the block, and
// newest is that entry's Newest in milliseconds.
func appendEntry(dst []byte, e *Entry, before string, newest int64) []byte {
	k := key(e.ID)
	shared := commonPrefix(before, k)
	dst = binary.AppendUvarint(dst, uint64(shared))
	dst = appendString(dst, k[shared:])
	dst = appendUvarints(dst, uint64(e.length), e.Head, e.Head-e.Live, e.Versions)
	if e.Versions > 0 {
		dst = appendUvarints(dst, uint64(e.ContentBytes))
		dst = binary.AppendVarint(dst, millis(e.Newest)-newest)
		dst = binary.AppendVarint(dst, millis(e.Newest)-millis(e.Oldest))
		dst = append(dst, e.Fingerprint[:]...)
	}
	dst = appendUvarints(dst, uint64(len(e.needs)))
	for _, s := range e.needs {
		dst = appendUvarints(dst, uint64(e.offset-s.offset), uint64(s.length))
	}
	return append(dst, 0) // number of extension fields: none yet
}

// entry decodes an entry written by appendEntry. offset is the start of the entry's section, and
// first is the start of the archive's first section.
func (f *fields) entry(before string, newest, offset, first int64) (e Entry, k string) {
	var suffix string
	shared := f.smallNumber(maxKey)
	f.String(&suffix)
	if shared > len(before) {
		f.check(false, "the shared prefix of a name is longer than the previous name")
		return e, ""
	}
	k = before[:shared] + suffix
	var ok bool
	e.ID, ok = splitKey(k)
	f.check(ok, "invalid agent name")
	f.check(k > before, "agent names are not sorted")
	e.offset = offset
	f.Int63(&e.length)
	e.Head = f.uvarint()
	below := f.uvarint()
	f.check(e.Head > 0 && below <= e.Head, "an agent has inconsistent version numbers")
	e.Live, e.Versions = e.Head-below, f.uvarint()
	f.check((e.Live == 0) == (e.Versions == 0) && e.Versions <= e.Live, "an agent has an impossible number of versions")
	if e.Versions > 0 {
		f.Int63(&e.ContentBytes)
		at := newest + f.varint()
		e.Newest, e.Oldest = f.timeFromMillis(at), f.timeFromMillis(at-f.varint())
		f.Raw(e.Fingerprint[:])
	}
	e.needs = f.needs(offset, first)
	for range f.smallNumber(maxExtensions) {
		f.uvarint() // skip the tag and value of an extension field
		f.uvarint()
	}
	return e, k
}

const maxExtensions = 64

func (f *fields) needs(offset, first int64) []span {
	n := f.smallNumber(maxNeeds)
	if n == 0 || n > len(f.Buffer())/2 {
		f.check(n == 0, "the list of dependencies is truncated")
		return nil
	}
	spans := make([]span, n)
	end := first
	for i := range spans {
		var back, length int64
		f.Int63(&back, &length)
		at := offset - back
		f.check(back > 0 && at >= end && length >= minFrame && length <= back, "an agent depends on a section that does not precede it")
		spans[i], end = span{at, length}, at+length
	}
	return spans
}

// uvarint decodes an unsigned number.
func (f *fields) uvarint() uint64 { return f.Number(0) }

// varint decodes a number that [binary.AppendVarint] wrote.
func (f *fields) varint() int64 {
	v := f.uvarint()
	return int64(v>>1) ^ -int64(v&1)
}

// smallNumber decodes a number of at most limit. It returns 0 if decoding fails.
func (f *fields) smallNumber(limit uint32) int {
	var n uint32
	if f.atMost(limit, &n); f.Bad() {
		return 0
	}
	return int(n)
}

// timeFromMillis converts Unix milliseconds to a time, and fails if they are out of range.
func (f *fields) timeFromMillis(millis int64) time.Time {
	if millis < 0 || millis > maxMillis {
		f.check(false, "a time is out of range")
		return time.Time{}
	}
	return time.UnixMilli(millis).UTC()
}

func commonPrefix(a, b string) int {
	n := 0
	for n < len(a) && n < len(b) && a[n] == b[n] {
		n++
	}
	return n
}

// tableWriter groups entries into blocks and buffers the compressed blocks until the last agent is
// written.
type tableWriter struct {
	entries []Entry // entries of the current block
	size    int     // estimated encoded size of entries
	packed  [][]byte
	index   [][]byte // payloads of the index frames
	indexed int      // total size of the payloads in index
}

func (t *tableWriter) add(e Entry) {
	t.entries = append(t.entries, e)
	t.size += len(e.ID.Name)/2 + 40 + 12*len(e.needs)
	if t.size >= blockTarget {
		t.flush()
	}
}

func (t *tableWriter) flush() {
	if len(t.entries) == 0 {
		return
	}
	packed := bytes.Clone(packFrame(nil, frameTable, encodeTable(t.entries))) // drop spare capacity, since many blocks are buffered
	t.packed = append(t.packed, packed)
	first, last := &t.entries[0], &t.entries[len(t.entries)-1]
	b := appendBlock(nil, block{
		first: key(first.ID), length: int64(len(packed)), agents: uint64(len(t.entries)),
	}, last.offset+last.length-first.offset)
	if n := len(t.index); n == 0 || len(t.index[n-1])+len(b) > maxFrame/4 {
		t.index = append(t.index, nil)
	}
	n := len(t.index) - 1
	t.index[n] = append(t.index[n], b...)
	t.indexed += len(b)
	t.entries, t.size = t.entries[:0], 0
}

// end returns the payloads of the index frames. It fails if the index is larger than readers
// accept for a table at the given offset.
func (t *tableWriter) end(offset int64) ([][]byte, error) {
	t.flush()
	if int64(t.indexed) > maxIndex+offset {
		return nil, corruptItem("the index has %d bytes, the limit is %d", t.indexed, maxIndex+offset)
	}
	return t.index, nil
}
