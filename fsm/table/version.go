// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package table

import (
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/hawserdb/hawser"
)

// VersionRecord is the stored record of one version number of an agent. It describes the version,
// and lets the machine recognize a retry of the command that created it.
type VersionRecord struct {
	Number uint64
	Kind   hawser.RequestKind
	// State is VersionGone if the version was removed, or if a delete used the number.
	State hawser.VersionState
	Nonce hawser.Nonce
	// Expect is the head version number that the command required, or nil if the command was
	// unconditional.
	Expect       *uint64
	SHA          hawser.Hash
	Size, Stored uint64
	Parent       uint64
	Epoch        uint64
	Created      int64
	Revision     hawser.Revision
	// Segment and Position locate the version's keyframe or delta, unless State is VersionGone.
	Segment  uint64
	Position uint32
	Pinned   bool
	// Cuts counts the cuts that contain the version. The count is no longer updated after the
	// version has been deleted with its agent.
	Cuts        uint64
	Instance    string
	ContentType string
	Schema      string
	Labels      map[string]string
	// Origin is the version that a rollback or fork copied. Derived lists the versions from which
	// the writer computed this one. While the version exists, Derived and the origin of a fork are
	// in the index of derived versions.
	Origin  hawser.VersionRef
	Derived []hawser.VersionRef
	// Txn is the ID of the transaction that created the version. The transaction is in the agent's
	// namespace.
	Txn string
	// Moved identifies the messages that a save consumed and sent; see Save.Moved in package
	// history.
	Moved []byte
	// Tags holds the agent's tags as of this version, from [Level5] on.
	Tags Tags
	// Resumes is [hawser.Version.Resumes]. It is stored from [Level7] on.
	Resumes uint64
}

// LabelArchive is the label of a save that restores one agent from an archive.
const LabelArchive = "hawser.archive"

// HasFinished reports whether the version marks its agent as finished. The copy that a fork or the rollback
// of one agent makes does not.
func (c *VersionRecord) HasFinished() bool {
	return c.Labels["hawser.finished"] != "" && (c.Origin.IsZero() || c.Resumes != 0)
}

// LabelLastSave holds [VersionRecord.LastSave] in a version that a commit has created.
const LabelLastSave = "hawser.last-save"

// LastSave returns the highest version number up to this version that no commit has created. Clients derive
// the IDs of blocking questions from it. It is part of [Level11] and must not change.
func (c *VersionRecord) LastSave() uint64 {
	if c.Resumes == 0 && c.Txn == "" {
		return c.Number
	}
	if number, err := strconv.ParseUint(c.Labels[LabelLastSave], 10, 64); err == nil && number < c.Number {
		return number
	}
	if c.Resumes != 0 {
		return c.Resumes
	}
	return c.Number
}

// MaxCuts limits the cuts of a namespace, and therefore of a version. It is frozen at [Level1].
const MaxCuts = 1_000

// ChainNonceAt is the offset of the nonce in an encoded [VersionRecord], after the bytes for the
// format, kind and state.
const ChainNonceAt = 3

// Fields implements [Record].
func (c *VersionRecord) Fields(f *Fields) {
	c.Head(f)
	f.String(&c.Instance, &c.ContentType, &c.Schema)
	f.Labels(&c.Labels)
	c.optionalFields(f)
	f.Refs(&c.Derived)
	f.String(&c.Txn)
	if f.Bytes(&c.Moved); f.Decoding() {
		c.Moved = append([]byte(nil), c.Moved...)
	}
	f.Check(c.State >= hawser.VersionLive && c.State <= hawser.VersionBad && (c.State == hawser.VersionGone || c.Segment != 0))
}

// Head encodes or decodes only the leading fields of the record, which can be decoded without
// allocating. Retention needs no other fields.
func (c *VersionRecord) Head(f *Fields) {
	f.Format()
	f.Byte((*byte)(&c.Kind))
	f.Byte((*byte)(&c.State))
	f.Raw(c.Nonce[:])
	f.Uint(&c.Number)
	f.Optional(&c.Expect)
	f.Raw(c.SHA[:])
	f.Uint(&c.Size, &c.Stored, &c.Parent, &c.Epoch)
	f.Int(&c.Created)
	f.Uint((*uint64)(&c.Revision), &c.Segment)
	f.Uint32(&c.Position)
	holds := c.Holds()
	if f.Uint(&holds); f.Decoding() {
		c.Pinned, c.Cuts = holds&1 != 0, holds>>1
		f.Check(c.Cuts <= MaxCuts)
	}
}

func (c *VersionRecord) optionalFields(f *Fields) {
	hasOrigin, hasTags, resumes := !c.Origin.IsZero(), !c.Tags.IsEmpty(), c.Resumes != 0
	hasLost := len(c.Tags.Lost) > 0
	if Flags(f, &hasOrigin, &hasTags, &resumes, &hasLost); hasOrigin {
		f.Ref(&c.Origin)
		f.Check(!c.Origin.IsZero())
	}
	if hasTags {
		c.Tags.Fields(f)
		f.Check(!c.Tags.IsEmpty())
	}
	if resumes {
		f.Uint(&c.Resumes)
		f.Check(c.Resumes != 0)
	}
	if hasLost {
		TagList(f, &c.Tags.Lost)
		f.Check(len(c.Tags.Lost) > 0)
	}
}

// Holds packs the fields Pinned and Cuts into one number, which is 0 only if the version is neither
// pinned nor in a cut. Retention may remove the version only if that number is 0.
func (c *VersionRecord) Holds() uint64 {
	if c.Pinned {
		return c.Cuts<<1 | 1
	}
	return c.Cuts << 1
}

// Version returns the public description of c, which must be a version.
func (c *VersionRecord) Version(id hawser.AgentID) hawser.Version {
	return hawser.Version{
		Agent: id, Number: c.Number, Size: int64(c.Size), SHA256: c.SHA, Parent: c.Parent, Epoch: c.Epoch,
		Instance: c.Instance, Labels: c.Labels, ContentType: c.ContentType, Schema: c.Schema,
		CreatedAt: Unix(c.Created), Revision: c.Revision, State: c.State, StoredSize: int64(c.Stored),
		Origin: c.Origin, DerivedFrom: c.Derived, Pinned: c.Pinned, Txn: c.Txn, MovedMessages: len(c.Moved) > 0,
		Tags: c.Tags.List, LostTags: c.Tags.Lost, Order: c.Tags.Order, Resumes: c.Resumes,
	}
}

// Place returns the location of the version's keyframe or delta. The location is zero if the
// version was removed.
func (c *VersionRecord) Place() Place { return Place{c.Segment, c.Position} }

// Stub returns the part of c that is needed to answer a retry after the version is removed.
func (c *VersionRecord) Stub() *VersionRecord {
	return &VersionRecord{
		Number: c.Number, Kind: c.Kind, State: hawser.VersionGone, Nonce: c.Nonce, Expect: c.Expect, SHA: c.SHA,
		Size: c.Size, Parent: c.Parent, Epoch: c.Epoch, Created: c.Created, Revision: c.Revision,
		Origin: c.Origin, Txn: c.Txn, Moved: c.Moved,
	}
}

// Unix converts a machine timestamp in nanoseconds to a UTC time.
func Unix(nanos int64) time.Time { return time.Unix(0, nanos).UTC() }

// Records returns an agent's version records for the version numbers in [from, to], including
// pending changes. A number without a record yields nil.
func (tx *Tx) Records(id hawser.AgentID, from, to uint64) ([]*VersionRecord, error) {
	recs := make([]*VersionRecord, to-from+1)
	it, err := tx.Source.Iter(VersionKey(nil, id, to), append(VersionKey(nil, id, from), 0))
	if err != nil {
		return nil, err
	}
	for err == nil && it.Next() {
		var rec *VersionRecord
		if rec, err = Parse[VersionRecord](it.Value()); err != nil || rec.Number < from || rec.Number > to {
			err = DamagedKey("record", id, 0)
		} else {
			recs[rec.Number-from] = rec
		}
	}
	if err := errors.Join(err, it.Close()); err != nil {
		return nil, err
	}
	for n := from; n <= to && len(tx.chain) > 0; n++ {
		if rec, ok := tx.chain[chainRef{id, n}]; ok {
			recs[n-from] = rec
		}
	}
	return recs, nil
}

// WrittenRecord returns the version record that the batch wrote for a version number, or nil if the
// batch removed it. ok is false if the batch did neither.
func (tx *Tx) WrittenRecord(id hawser.AgentID, number uint64) (rec *VersionRecord, ok bool) {
	rec, ok = tx.chain[chainRef{id, number}]
	return rec, ok
}

// Record returns the record of an agent's version number, or nil if there is none.
func (tx *Tx) Record(id hawser.AgentID, number uint64) (*VersionRecord, error) {
	if rec, ok := tx.chain[chainRef{id, number}]; ok {
		return rec, nil
	}
	if rec := tx.cache.versions[id]; rec != nil && rec.Number == number {
		return rec, nil
	}
	tx.Key = AgentKey(tx.Key[:0], PrefixChain, id) // this key is used only in the cache, and cannot collide with a stored record
	if kept := tx.cache.values.get(tx.Key); kept != nil {
		if rec, err := Parse[VersionRecord](kept); err == nil && rec.Number == number {
			return rec, nil
		}
	}
	rec, err := ReadVersion(tx.Source, &tx.Key, id, number)
	if rec != nil && tx.batch.Batch != nil {
		tx.Key = AgentKey(tx.Key[:0], PrefixChain, id)
		tx.Value = Encode(tx.Value[:0], rec)
		tx.cache.values.set(tx.Key, tx.Value)
	}
	return rec, err
}

// HeadOf describes the newest version of an agent, or returns nil if the agent has none.
func (tx *Tx) HeadOf(a *Agent) (*hawser.Version, error) {
	if a.Live == 0 {
		return nil, nil //nolint:nilnil // nil means no head, as documented
	}
	rec, err := tx.Record(a.ID, a.Live)
	if err != nil || rec == nil {
		return nil, DamagedOr(err, "record", a.ID, a.Live)
	}
	head := rec.Version(a.ID)
	return &head, nil
}

// ReadVersion returns a stored record, or nil if it does not exist. scratch is a buffer for the
// key.
func ReadVersion(src Source, scratch *[]byte, id hawser.AgentID, number uint64) (*VersionRecord, error) {
	*scratch = VersionKey((*scratch)[:0], id, number)
	value, ok, err := src.Get(*scratch)
	if err != nil || !ok {
		return nil, err
	}
	rec, err := Parse[VersionRecord](value)
	if err != nil || rec.Number != number {
		return nil, DamagedKey("record", id, number)
	}
	return rec, nil
}

// PutRecord writes a version record of an agent.
func (tx *Tx) PutRecord(id hawser.AgentID, rec *VersionRecord) {
	tx.setPendingRecord(id, rec.Number, rec)
	tx.Key = VersionKey(tx.Key[:0], id, rec.Number)
	tx.Value = Encode(tx.Value[:0], rec)
	tx.batch.Set(tx.Key, tx.Value)
	cacheRow(&tx.cache.versions, id, rec, len(tx.Value) <= maxRecentVersion)
	tx.Key = AgentKey(tx.Key[:0], PrefixChain, id)
	tx.cache.values.update(tx.Key, tx.Value)
}

// DropRecord removes the record of an agent's version.
func (tx *Tx) DropRecord(id hawser.AgentID, number uint64) {
	tx.setPendingRecord(id, number, nil)
	if rec := tx.cache.versions[id]; rec != nil && rec.Number == number {
		delete(tx.cache.versions, id)
	}
	tx.Key = VersionKey(tx.Key[:0], id, number)
	tx.batch.Delete(tx.Key)
	tx.Key = AgentKey(tx.Key[:0], PrefixChain, id)
	tx.cache.values.update(tx.Key, nil)
}

// setPendingRecord remembers the version record that the batch has written for a version number. A
// nil record means that the batch removed it.
func (tx *Tx) setPendingRecord(id hawser.AgentID, number uint64, rec *VersionRecord) {
	if tx.chain == nil {
		tx.chain = make(map[chainRef]*VersionRecord)
	}
	tx.chain[chainRef{id, number}] = rec
}

// Place is the location of a stored keyframe or delta: a segment and a position in it. No segment
// has number 0, so the zero Place means no location.
type Place struct {
	Segment  uint64
	Position uint32
}

// DamagedKey returns an error that stops the node because a record of an agent is corrupt or
// missing.
func DamagedKey(what string, id hawser.AgentID, number uint64) error {
	where := fmt.Sprintf("%s of agent %q", what, id)
	if number != 0 {
		where = fmt.Sprintf("%s %d of agent %q", what, number, id)
	}
	return Damaged(where, ErrMalformed)
}
