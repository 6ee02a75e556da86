// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/internal/storage/engine"
)

// maxVerify limits how many version numbers one [View.Verify] call covers.
const maxVerify = 1024

// Verdict is the result of [View.Verify] for one version.
type Verdict struct {
	Version hawser.Version
	// Bytes counts the bytes read and rebuilt for the version.
	Bytes int64
	// Err is nil if the version is intact, else it matches hawser.ErrCorrupt.
	Err error
}

// Verify rebuilds the live versions in [from, to], checks their SHA-256, and passes the results to
// yield, oldest first, until yield returns false. A to of 0 means the head. Verify covers at most
// the oldest 1024 numbers, and returns the first number that it did not cover, or 0. It returns
// hawser.ErrNotFound if the agent does not exist.
//
// Contents shared by consecutive versions are read once, and consecutive versions with the same
// content are rebuilt once. A delta needs memory for two states, and a keyframe that is the base of
// the next version needs memory for one. Any other multi-part keyframe is streamed.
func (v *View) Verify(id hawser.AgentID, from, to uint64, yield func(Verdict) bool) (next uint64, err error) {
	a, err := v.agent(id)
	if err != nil {
		return 0, err
	}
	if a.Live == 0 {
		return 0, table.NotFound("agent", id, "the agent was deleted")
	}
	from, last := max(from, a.Floor+1, a.Oldest), a.Head
	if to != 0 {
		last = min(last, to)
	}
	if last >= from && last-from >= maxVerify {
		last = from + maxVerify - 1
		next = last + 1
	}
	recs, err := v.live(id, from, last)
	if err != nil {
		return 0, err
	}
	b := &rebuilder{v: v, limit: hawser.MaxStateSize}
	for i, rec := range recs {
		bytes, err := b.verifyNext(recs[i:])
		if err != nil && !errors.Is(err, hawser.ErrCorrupt) {
			return 0, err
		}
		if err != nil {
			err = corruptVersion(id, rec, err)
		}
		if !yield(Verdict{Version: rec.Version(id), Bytes: bytes, Err: err}) {
			return 0, nil
		}
	}
	return next, nil
}

// live returns the records of the live versions from..to, oldest first.
func (v *View) live(id hawser.AgentID, from, to uint64) ([]*table.VersionRecord, error) {
	if from > to {
		return nil, nil
	}
	if from == to { // read a single version directly, because an iterator cannot use Bloom filters and reads a block in every level of the engine
		rec, err := table.ReadVersion(v.Snap, new([]byte), id, to)
		if rec == nil || rec.State != hawser.VersionLive {
			return nil, err
		}
		return []*table.VersionRecord{rec}, nil
	}
	it, err := v.Snap.Iter(table.VersionKey(nil, id, to), append(table.VersionKey(nil, id, from), 0))
	if err != nil {
		return nil, err
	}
	var recs []*table.VersionRecord
	for err == nil && it.Next() {
		var rec *table.VersionRecord
		if rec, err = table.Parse[table.VersionRecord](it.Value()); err != nil {
			err = table.DamagedKey("record", id, 0)
		} else if rec.State == hawser.VersionLive {
			recs = append(recs, rec)
		}
	}
	if err := errors.Join(err, it.Close()); err != nil {
		return nil, err
	}
	slices.Reverse(recs)
	return recs, nil
}

// rebuilder rebuilds the versions of one agent, starting from the previous version's state if that
// is in the delta chain.
type rebuilder struct {
	v *View
	// limit is the max size of a state in bytes.
	limit int64
	// state is the most recently rebuilt state, and the field at is the location of the keyframe or
	// delta that produced it. Both may be zero. spare is a buffer for the next state. The rebuilder
	// owns both buffers.
	at           table.Place
	state, spare []byte
	// last is the location of the most recently verified content. sha is the hash that it was
	// checked against, and err is the result.
	last table.Place
	sha  hawser.Hash
	err  error
}

// verifyNext verifies the version recs[0]. It uses the remaining records to decide whether to keep
// that version's state as the base for the next version.
func (b *rebuilder) verifyNext(recs []*table.VersionRecord) (bytes int64, err error) {
	rec := recs[0]
	if b.last == rec.Place() && b.sha == rec.SHA {
		return 0, b.err
	}
	keep := false
	for _, next := range recs[1:] {
		if next.Place() == rec.Place() {
			continue
		}
		chain, _, err := b.v.deltaChain(next)
		if err != nil {
			return 0, err
		}
		keep = slices.Contains(chain, rec.Place())
		break
	}
	bytes, err = b.verify(rec, keep)
	b.last, b.sha, b.err = rec.Place(), rec.SHA, err
	return bytes, err
}

// verify rebuilds one version and checks its hash. keep must be set if the next version starts from
// this one. Errors that match hawser.ErrCorrupt indicate corrupt bytes.
func (b *rebuilder) verify(rec *table.VersionRecord, keep bool) (bytes int64, err error) {
	chain, _, err := b.v.deltaChain(rec)
	if err != nil {
		return 0, err
	}
	if done := slices.Index(chain, b.at); done >= 0 {
		chain = chain[done+1:]
	} else {
		b.drop()
	}
	if len(chain) == 1 && b.at == (table.Place{}) && !keep {
		if bytes, done, err := b.stream(chain[0], rec.SHA); done {
			return bytes, err
		}
	}
	for content, err := range b.v.ReadContents(chain) {
		if err == nil {
			var n int64
			n, err = b.step(chain[0], content)
			bytes, chain = bytes+n, chain[1:]
		}
		if err != nil {
			b.drop()
			return bytes, err
		}
	}
	if hawser.Hash(sha256.Sum256(b.state)) != rec.SHA {
		return bytes, corruptBytes("SHA-256 does not match")
	}
	return bytes + int64(len(b.state)), nil
}

// drop discards the rebuilt state, and keeps its buffer for reuse.
func (b *rebuilder) drop() {
	if cap(b.state) > cap(b.spare) {
		b.spare = b.state
	}
	b.at, b.state = table.Place{}, nil
}

// step applies content, the keyframe or delta at location next, to the state being rebuilt.
func (b *rebuilder) step(next table.Place, content record.Content) (_ int64, err error) {
	if b.at == (table.Place{}) {
		return b.start(next, content)
	}
	if content, err = b.v.Load(content); err != nil {
		return 0, err
	}
	state, spare, err := content.ApplyOver(b.spare, b.state, b.limit)
	if err != nil {
		return int64(len(content.Data)), err
	}
	b.at, b.state, b.spare = next, state, spare
	return int64(len(content.Data)), nil
}

// start decompresses a keyframe, reading one part at a time.
func (b *rebuilder) start(at table.Place, content record.Content) (int64, error) {
	parts := &partsReader{v: b.v, content: content, rest: content.Data}
	state, err := content.DecodeFrom(parts, b.spare, b.limit)
	if parts.err != nil {
		err = parts.err
	}
	if err != nil {
		return parts.bytes, err
	}
	b.at, b.state, b.spare = at, state, nil
	return parts.bytes, nil
}

// partsReader reads the data of a keyframe or delta, whether inline or in parts.
type partsReader struct {
	v       *View
	content record.Content
	next    uint32 // index of the next part
	rest    []byte
	bytes   int64 // bytes read so far
	err     error // first error
}

// Read implements io.Reader.
func (r *partsReader) Read(p []byte) (int, error) {
	for len(r.rest) == 0 && r.err == nil {
		if r.next >= r.content.Parts {
			return 0, io.EOF
		}
		r.rest, r.err = r.v.loadPart(r.content.Upload, r.next)
		r.next++
	}
	if r.err != nil {
		return 0, r.err
	}
	n := copy(p, r.rest)
	r.rest = r.rest[n:]
	r.bytes += int64(n)
	return n, nil
}

// stream verifies a multi-part keyframe one part at a time. done is false if the content is inline.
func (b *rebuilder) stream(at table.Place, sha hawser.Hash) (bytes int64, done bool, err error) {
	content, err := b.v.content(at)
	if err != nil || content.Parts == 0 {
		return 0, err != nil, err
	}
	verifier, err := record.NewVerifier(content, hawser.MaxStateSize)
	if err != nil {
		return 0, true, err
	}
	defer verifier.Close()
	for index := range content.Parts {
		part, err := b.v.loadPart(content.Upload, index)
		if err != nil {
			return bytes, true, err
		}
		bytes += int64(len(part))
		if _, err := verifier.Write(part); err != nil {
			return bytes, true, err
		}
	}
	return bytes + int64(content.Size), true, verifier.Finish(content.CRC32C, sha)
}

// loadPart is like Part, but reports a missing part as corruption.
func (v *View) loadPart(upload [16]byte, index uint32) ([]byte, error) {
	part, err := v.Part(upload, index)
	if errors.Is(err, hawser.ErrNotFound) {
		err = uploadError(hawser.CodeCorrupt, upload, fmt.Sprintf("part %d is missing", index))
	}
	return part, err
}

// deltaChain returns the locations of the keyframe and the deltas from which a version is rebuilt,
// keyframe first. It also returns the segment that holds the version.
func (v *View) deltaChain(rec *table.VersionRecord) (chain []table.Place, segment segmentRecord, err error) {
	at := rec.Place()
	for from := at; from.Segment != 0; {
		s, err := v.segment(from, rec.Stored)
		if err != nil {
			return nil, s, err
		}
		if from == at {
			segment = s
		}
		for position := from.Position; ; position-- {
			if chain = append(chain, table.Place{Segment: from.Segment, Position: position}); position == s.first {
				break
			}
		}
		if len(chain) > record.MaxChain {
			return nil, s, damagedPlace(at)
		}
		from = s.parent
	}
	slices.Reverse(chain)
	return chain, segment, nil
}

// content returns the keyframe or delta at the given location, and verifies the checksum of inline
// data. If the data is missing or malformed, it returns hawser.ErrCorrupt, because other replicas
// may have an intact copy.
func (v *View) content(at table.Place) (record.Content, error) {
	raw, ok, err := v.Snap.Get(contentKey(nil, at.Segment, at.Position))
	if err != nil {
		return record.Content{}, err
	}
	if !ok {
		return record.Content{}, corruptBytes(fmt.Sprintf("position %d of segment %d is missing", at.Position, at.Segment))
	}
	return parseContent(at, raw)
}

// parseContent decodes and verifies a stored content for [View.content]. The content aliases raw.
func parseContent(at table.Place, raw []byte) (record.Content, error) {
	content, err := record.ParseContent(raw)
	if err == nil {
		err = checkInline(content)
	}
	if err != nil {
		return record.Content{}, corruptBytes(fmt.Sprintf("position %d of segment %d: %v", at.Position, at.Segment, err))
	}
	return content, nil
}

func corruptBytes(msg string) error {
	return &hawser.Error{Code: hawser.CodeCorrupt, Op: "content", Msg: msg}
}

// Contents verifies versions by reading only their keyframes and deltas, and not their version
// records. That is faster: the keyframes and deltas of a segment are adjacent in the store, and so
// are new segments, while the records of many agents are spread over all files. A Contents is not
// safe for concurrent use, and must be closed before its view.
type Contents struct {
	it    *engine.Iterator
	limit int64
	key   []byte
	// state is the most recently rebuilt state. The field at is the location of the keyframe or
	// delta that produced it, and may be zero. spare is a buffer for the next state.
	at           table.Place
	state, spare []byte
}

// Contents returns a [Contents], which verifies versions from their keyframes and deltas alone. It
// rebuilds states of at most limit bytes.
func (v *View) Contents(limit int64) (*Contents, error) {
	it, err := v.Snap.Iter([]byte{table.PrefixSegment}, []byte{table.PrefixSegment + 1})
	return &Contents{it: it, limit: limit}, err
}

// Match rebuilds the state at location at, by applying the keyframe and deltas of its segment, and
// reports whether that state has the hash sha. It also returns the number of bytes read and hashed.
// It reports false for a segment that does not begin with a keyframe or that has multi-part
// contents; use [View.Verify] to check such a version.
func (c *Contents) Match(at table.Place, sha hawser.Hash) (work int64, ok bool) {
	next := table.Place{Segment: at.Segment}
	if c.at.Segment == at.Segment && c.at.Position <= at.Position {
		next.Position = c.at.Position + 1
	}
	c.at = table.Place{}
	for ; next.Position <= at.Position; next.Position++ {
		read, ok := c.step(next)
		if work += int64(read); !ok {
			return work, false
		}
	}
	c.at = at
	return work + int64(len(c.state)), sha256.Sum256(c.state) == sha
}

// step applies the keyframe or delta at location at to the state being rebuilt.
func (c *Contents) step(at table.Place) (read int, ok bool) {
	c.key = contentKey(c.key[:0], at.Segment, at.Position)
	if !c.it.Seek(c.key) || !bytes.Equal(c.it.Key(), c.key) {
		return 0, false
	}
	content, err := parseContent(at, c.it.Value())
	if err != nil || content.Parts != 0 {
		return 0, false
	}
	var state []byte
	switch {
	case at.Position > 0:
		state, err = content.Apply(c.spare, c.state, c.limit)
	case content.Kind == record.Keyframe:
		state, err = content.Decode(c.limit)
		state = append(c.spare[:0], state...) // copy the state, because Decode may return the iterator's memory
	default:
		return 0, false
	}
	c.state, c.spare = state, c.state
	return len(content.Data), err == nil
}

// Close returns the first error of the store.
func (c *Contents) Close() error { return c.it.Close() }
