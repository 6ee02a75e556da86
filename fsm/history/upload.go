// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/codec/record"
)

// Limits of uploads. They are frozen at [table.Level1].
const (
	partSize = 128 << 10
	maxParts = 2056
	// MaxStaged is the maximum total size in bytes of uploaded parts that no save has adopted yet.
	MaxStaged = 1 << 30
	// maxExpire limits the uploads in one [ExpireUploads].
	maxExpire = 1024
)

// uploadRecord is the stored form of a multi-part upload that no save has used yet. When a save
// uses the upload, the record is deleted and the parts remain, so parts without a record belong to
// a stored content.
type uploadRecord struct {
	// parts counts the uploaded parts, and bytes is their total size. end is the highest part index
	// plus one. If a part is smaller than partSize, short is that part's index plus one; otherwise
	// short is 0.
	parts, end, short uint32
	bytes             uint64
	// touched is the machine time at which the last part arrived.
	touched int64
}

// Part stages one part of a keyframe or delta that is too long for one log entry. Every part except
// the last has record.PartSize bytes. Staging a part again is harmless.
type Part struct {
	Upload [16]byte
	Index  uint32
	CRC32C uint32
	Data   []byte
}

// Fields implements [table.Record].
func (p *Part) Fields(f *table.Fields) {
	f.Grow(len(p.Data) + 32)
	f.Raw(p.Upload[:])
	f.Uint32(&p.Index, &p.CRC32C)
	f.Bytes(&p.Data)
}

// Traits implements fsm.Treated.
func (p *Part) Traits() table.Traits {
	return table.Traits{Bytes: len(p.Data), Grows: true, Bulk: true}
}

// ExpireUploads removes multi-part uploads that no save has used and that have received no part
// since Before, in Unix nanoseconds of machine time.
type ExpireUploads struct {
	Uploads [][16]byte
	Before  int64
}

// Fields implements [table.Record].
func (e *ExpireUploads) Fields(f *table.Fields) {
	before := uint64(e.Before)
	f.Fixed64(&before)
	if f.Decoding() {
		e.Before = int64(before)
	}
	for i := range table.Items(f, len([16]byte{}), &e.Uploads) {
		f.Raw(e.Uploads[i][:])
	}
}

// Fields implements [table.Record].
func (u *uploadRecord) Fields(f *table.Fields) {
	f.Format()
	f.Uint32(&u.parts, &u.end, &u.short)
	f.Uint(&u.bytes)
	f.Int(&u.touched)
}

// upload is an upload's row during a batch.
type upload struct {
	table.Row
	uploadRecord
	id [16]byte
	// open is set if the upload has a stored record, which means that no save has used it yet.
	open bool
	// put holds the checksum of each part of this upload that the current batch has written, by
	// part index. dropped is set if the batch has deleted the parts that were stored before it.
	put     map[uint32]uint32
	dropped bool
}

var uploads = table.Family[[16]byte, *upload]{
	Prefix: table.PrefixUpload, What: "upload", New: func(id [16]byte) *upload { return &upload{id: id} },
}

// AppendKey implements [table.Keyed].
func (u *upload) AppendKey(dst []byte) []byte { return uploadKey(dst, u.id) }

// Exists implements [table.Keyed].
func (u *upload) Exists() bool { return u.open }

// Fields implements [table.Record].
func (u *upload) Fields(f *table.Fields) {
	u.uploadRecord.Fields(f)
	u.open = true
}

func (c Histories) upload(id [16]byte) (*upload, error) { return uploads.Get(c.Tx, id) }

// part returns the checksum of a part, and whether the part exists.
func (c Histories) part(u *upload, index uint32) (crc uint32, ok bool, err error) {
	if crc, ok := u.put[index]; ok || u.dropped {
		return crc, ok, nil
	}
	c.Key = partKey(c.Key[:0], u.id, index)
	value, ok, err := c.Source.Get(c.Key)
	if err != nil || !ok {
		return 0, false, err
	}
	crc, _, err = parsePart(value)
	if err != nil {
		return 0, false, table.Damaged(fmt.Sprintf("part %d of upload %x", index, u.id), err)
	}
	return crc, true, nil
}

// parsePart reads a stored part: format, CRC-32C (4 bytes), bytes.
func parsePart(b []byte) (crc uint32, data []byte, err error) {
	if len(b) < 1+4 || b[0] != table.StoredFormat {
		return 0, nil, table.ErrMalformed
	}
	return binary.BigEndian.Uint32(b[1:]), b[5:], nil
}

// Apply stages one part. It is not visible to users, so there is no revision.
func (p *Part) Apply(tx *table.Tx) (table.Result, error) {
	c := Of(tx)
	if err := p.check(); err != nil {
		return c.Refuse(err)
	}
	u, err := c.upload(p.Upload)
	if err != nil {
		return table.Result{}, err
	}
	crc, exists, err := c.part(u, p.Index)
	if err != nil {
		return table.Result{}, err
	}
	taken := false
	if !exists && !u.open {
		if _, taken, err = c.part(u, 0); err != nil {
			return table.Result{}, err
		}
	}
	short := len(p.Data) < partSize
	switch {
	case exists && crc != p.CRC32C:
		return c.Refuse(uploadError(hawser.CodeRequestMismatch, p.Upload, fmt.Sprintf("part %d was already uploaded with different content", p.Index)))
	case exists:
		u.touch(c.State.Time)
		return c.Result(), nil
	case taken:
		return c.Refuse(uploadError(hawser.CodeRequestMismatch, p.Upload, "the upload is complete and belongs to a version"))
	case short && u.open && u.short != 0:
		return c.Refuse(uploadError(hawser.CodeInvalid, p.Upload, "only the last part may be shorter than the others"))
	case c.State.Staged+uint64(len(p.Data)) > MaxStaged:
		return c.Refuse(uploadError(hawser.CodeOverloaded, p.Upload, "too much data is being uploaded; retry later"))
	}
	c.putPart(u, p)
	return c.Result(), nil
}

func (p *Part) check() error {
	switch {
	case p.Upload == [16]byte{}:
		return table.Invalid("upload", "the upload id is missing")
	case p.Index >= maxParts:
		return table.Invalid("upload", fmt.Sprintf("part index %d exceeds the maximum of %d", p.Index, maxParts-1))
	case len(p.Data) == 0 || len(p.Data) > partSize:
		return table.Invalid("upload", fmt.Sprintf("a part has %d bytes, expected 1 to %d", len(p.Data), partSize))
	}
	return nil
}

func (c Histories) putPart(u *upload, p *Part) {
	if !u.open {
		u.open, u.uploadRecord = true, uploadRecord{}
	}
	u.parts++
	u.end = max(u.end, p.Index+1)
	if len(p.Data) < partSize {
		u.short = p.Index + 1
	}
	u.bytes += uint64(len(p.Data))
	u.touch(c.State.Time)
	if u.put == nil {
		u.put = make(map[uint32]uint32)
	}
	u.put[p.Index] = p.CRC32C
	c.State.Staged += uint64(len(p.Data))
	c.Key = partKey(c.Key[:0], u.id, p.Index)
	c.Value = binary.BigEndian.AppendUint32(append(c.Value[:0], table.StoredFormat), p.CRC32C)
	c.Set(c.Key, c.Value, p.Data)
}

func (u *upload) touch(now int64) {
	if u.open {
		u.touched, u.Changed = now, true
	}
}

// Stored is a keyframe or delta that is ready to be stored: its bytes are inline or in a complete
// upload.
type Stored struct {
	record.Content
	upload *upload
	Bytes  uint64
}

func (s Stored) entry() segmentEntry {
	e := segmentEntry{refs: 1, bytes: s.Bytes}
	if s.upload != nil {
		e.upload = &s.upload.id
	}
	return e
}

// Staged checks that all bytes of a keyframe or delta are available, either inline or as uploaded
// parts. It changes nothing. Never reword its refusals: an import stores their text, so replicas of
// different releases would diverge.
func (c Histories) Staged(content record.Content) (s Stored, refusal, err error) {
	s = Stored{Content: content, Bytes: uint64(len(content.Data))}
	if content.Parts == 0 {
		return s, nil, nil
	}
	parts, id := content.Parts, content.Upload
	u, err := c.upload(id)
	switch {
	case err != nil:
		return s, nil, err
	case !u.open || u.parts != parts || u.end != parts || u.short != 0 && u.short != parts:
		return s, uploadError(hawser.CodeInvalid, id, fmt.Sprintf("the upload is incomplete: %d parts of %d", u.parts, parts)), nil
	case content.Encoding == record.Raw && content.Size != u.bytes:
		return s, uploadError(hawser.CodeInvalid, id, fmt.Sprintf("the upload has %d bytes of %d", u.bytes, content.Size)), nil
	}
	s.upload, s.Bytes = u, u.bytes
	return s, nil, nil
}

// takeUpload marks upload u as used by a stored keyframe or delta, so that its parts no longer
// count toward the limit on staged bytes.
func (c Histories) takeUpload(u *upload) {
	c.State.Staged -= u.bytes
	u.open, u.Changed, u.uploadRecord = false, true, uploadRecord{}
}

// dropParts removes all parts of an upload.
func (c Histories) dropParts(id [16]byte) {
	c.Key = partKey(c.Key[:0], id, 0)
	c.Value = partKey(c.Value[:0], id, maxParts)
	c.DeleteRange(c.Key, c.Value)
	u, ok := uploads.Known(c.Tx, id)
	if !ok {
		u = uploads.New(id)
		uploads.Add(c.Tx, id, u)
	}
	u.put, u.dropped = nil, true
}

// Apply drops abandoned uploads.
func (e *ExpireUploads) Apply(tx *table.Tx) (table.Result, error) {
	c := Of(tx)
	if len(e.Uploads) > maxExpire {
		return c.Refuse(table.Invalid("expire uploads", fmt.Sprintf("%d uploads, the limit is %d", len(e.Uploads), maxExpire)))
	}
	for _, id := range e.Uploads {
		u, err := c.upload(id)
		if err != nil {
			return table.Result{}, err
		}
		if u.open && u.touched < e.Before {
			c.takeUpload(u)
			c.dropParts(id)
		}
	}
	return c.Result(), nil
}

func uploadError(code hawser.Code, id [16]byte, msg string) error {
	return &hawser.Error{Code: code, Op: "upload", Key: fmt.Sprintf("%x", id), Msg: msg}
}

// Part returns one part of a multi-part content or of an upload in progress. It returns
// hawser.ErrNotFound for a missing part, and hawser.ErrCorrupt for a part that fails its checksum.
func (v *View) Part(upload [16]byte, index uint32) ([]byte, error) {
	value, ok, err := v.Snap.Get(partKey(nil, upload, index))
	if err != nil {
		return nil, err
	}
	if !ok {
		return nil, uploadError(hawser.CodeNotFound, upload, fmt.Sprintf("part %d is missing", index))
	}
	crc, data, err := parsePart(value)
	if err != nil || record.Checksum(data) != crc {
		return nil, uploadError(hawser.CodeCorrupt, upload, fmt.Sprintf("part %d does not match its checksum", index))
	}
	return data, nil
}

// Upload describes a multi-part upload that no save has used yet.
type Upload struct {
	ID    [16]byte
	Parts uint32
	Bytes int64
	// TouchedAt is the cluster time at which the upload's last part arrived.
	TouchedAt time.Time
}

// Uploads lists up to limit multi-part uploads that no save has used yet. A limit of 0 means
// hawser.DefaultPage, and the maximum is hawser.MaxPage. The leader proposes [ExpireUploads] for
// the abandoned uploads.
func (v *View) Uploads(limit int) ([]Upload, error) {
	it, err := v.Snap.Iter([]byte{table.PrefixUpload}, []byte{table.PrefixUpload + 1})
	if err != nil {
		return nil, err
	}
	limit = table.Page(limit)
	var uploads []Upload
	for err == nil && len(uploads) < limit && it.Next() {
		var rec uploadRecord
		if err = table.Decode(it.Value(), &rec); err != nil || len(it.Key()) != len(uploadKey(nil, [16]byte{})) {
			err = table.Damaged("upload", table.ErrMalformed)
			break
		}
		uploads = append(uploads, Upload{
			ID: [16]byte(it.Key()[1:]), Parts: rec.parts, Bytes: int64(rec.bytes), TouchedAt: table.Unix(rec.touched),
		})
	}
	if err := errors.Join(err, it.Close()); err != nil {
		return nil, err
	}
	return uploads, nil
}

func uploadKey(dst []byte, upload [16]byte) []byte {
	return append(append(dst, table.PrefixUpload), upload[:]...)
}

func partKey(dst []byte, upload [16]byte, index uint32) []byte {
	return binary.BigEndian.AppendUint32(append(append(dst, table.PrefixPart), upload[:]...), index)
}
