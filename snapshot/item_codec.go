// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshot

import (
	"math"
	"strings"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/codec"
	"github.com/hawserdb/hawser/internal/codec/record"
)

// These limits are part of the format, unlike the limits of package hawser, because state machines
// of different versions must reject the same items.
const (
	maxName     = 4096
	maxPosition = 1 << 31
	// maxItemParts limits the parts of one content in an archive. It is higher than
	// record.MaxParts, so that a later feature level can raise that limit.
	maxItemParts = 1 << 12
)

func (p *Policy) fields(f *fields) {
	r := &p.Retention
	f.names(&p.Namespace)
	f.String(&p.Prefix)
	f.Uint(&r.KeepLast)
	f.Int63((*int64)(&r.KeepWithin))
	f.Uint(&r.KeepHourly, &r.KeepDaily, &r.KeepWeekly)
	if f.More(r.ExpireAfter != 0 || r.ExpireFinishedAfter != 0) {
		f.Int63((*int64)(&r.ExpireAfter))
		if f.More(r.ExpireFinishedAfter != 0) {
			f.Int63((*int64)(&r.ExpireFinishedAfter))
			f.check(r.ExpireFinishedAfter != 0, "its rule for finished agents is empty")
		}
		f.check(r.ExpireAfter != 0 || r.ExpireFinishedAfter != 0, "it has a rule that says nothing")
	}
	f.check(p.Prefix == "" || validName(p.Prefix) && !strings.HasSuffix(p.Prefix, "/"), "its prefix is not valid")
}

func (l *Floor) fields(f *fields) {
	f.names(&l.Namespace)
	f.Uint(&l.Number, &l.Epoch)
}

func (a *Agent) fields(f *fields) {
	f.names(&a.ID.Namespace, &a.ID.Name)
	f.Uint(&a.Head, &a.Live, &a.Floor, &a.Epoch, &a.Versions)
	f.Int63(&a.Created, &a.Deleted)
	f.check(a.Head > 0 && a.Live <= a.Head && a.Floor <= a.Head, "its numbers are not in order")
	f.check((a.Live == 0) == (a.Versions == 0) && (a.Live == 0 || a.Live > a.Floor && a.Versions <= a.Live-a.Floor),
		"it cannot have so many versions")
	f.trailingFlag(&a.Fenced)
}

func (s *Segment) fields(f *fields) {
	f.Uint(&s.ID, &s.Parent)
	f.atMost(maxPosition, &s.ParentPosition, &s.First)
	f.flags(&s.Shared)
	f.check(s.Parent < s.ID && s.ID < math.MaxInt64, "its parent is not older")
	f.check(s.Parent != 0 || s.ParentPosition == 0, "it has a position of no parent")
}

func (c *Content) fields(f *fields) {
	f.Uint(&c.Segment)
	f.atMost(maxPosition, &c.Position)
	f.Byte((*byte)(&c.Kind))
	f.Byte((*byte)(&c.Encoding))
	f.Fixed32(&c.CRC32C)
	f.Uint(&c.Size)
	f.check(c.Size <= math.MaxInt64, outOfRange)
	f.atMost(maxItemParts, &c.Parts)
	f.rest(&c.Data)
	f.check(c.Segment > 0, "it is of no segment")
	f.check(c.Kind == record.Keyframe || c.Kind == record.Delta, "its kind is unknown")
	f.check(c.Encoding == record.Raw || c.Encoding == record.Zstd && c.Kind == record.Keyframe, "its encoding is impossible")
	if c.Parts == 0 {
		f.check(len(c.Data) <= record.MaxInline, "it is too long to be in one piece")
		f.check(c.Encoding != record.Raw || c.Size == uint64(len(c.Data)), "its size is not that of its bytes")
		return
	}
	f.check(len(c.Data) == 0, "it has bytes beside its parts")
	f.check(c.Encoding != record.Raw || partsOf(c.Size) == uint64(c.Parts), "its size is not that of its parts")
	setDecoded(f, &c.Data, nil)
}

// partsOf returns the number of parts needed for size bytes.
func partsOf(size uint64) uint64 { return (size + record.PartSize - 1) / record.PartSize }

func (p *Part) fields(f *fields) {
	f.atMost(maxItemParts, &p.Index)
	f.rest(&p.Data)
	f.check(len(p.Data) > 0 && len(p.Data) <= record.PartSize, "its length is impossible")
}

func (v *Version) fields(f *fields) {
	hasExpect, hasOrigin, created := v.Expect != nil, !v.Origin.IsZero(), v.CreatedAt.UnixNano()
	hasTxn, resumes := v.Txn != "", v.Resumes != 0
	f.Byte((*byte)(&v.Kind))
	f.Byte((*byte)(&v.State))
	f.flags(&v.Pinned, &hasExpect, &hasOrigin, &hasTxn, &resumes)
	f.Raw(v.Nonce[:])
	f.Raw(v.SHA256[:])
	f.Uint(&v.Number)
	f.Int63(&v.Size, &v.StoredSize)
	f.Uint(&v.Parent, &v.Epoch)
	f.Int63(&created)
	setDecoded(f, &v.CreatedAt, time.Unix(0, created).UTC())
	f.Uint((*uint64)(&v.Revision), &v.Segment)
	f.atMost(maxPosition, &v.Position)
	if hasExpect {
		if f.Decoding() {
			v.Expect = new(uint64)
		}
		f.Uint(v.Expect)
	}
	f.String(&v.Instance, &v.ContentType, &v.Schema)
	v.labelFields(f)
	if hasOrigin {
		f.ref(&v.Origin)
	}
	for i := range codec.Items(&f.Fields, 3, &v.DerivedFrom) {
		f.ref(&v.DerivedFrom[i])
	}
	if hasTxn {
		f.names(&v.Txn)
	}
	if resumes {
		f.Uint(&v.Resumes)
		f.check(v.Resumes > 0 && v.Resumes < v.Number, "it resumes no earlier version")
	}
	f.check(v.Kind == hawser.RequestSave || v.Kind == hawser.RequestRollback || v.Kind == hawser.RequestFork, "no version is made like that")
	f.check(v.State == hawser.VersionLive || v.State == hawser.VersionBad, "its state is impossible")
	f.check(v.Number > 0 && v.Parent < v.Number, "its number is impossible")
	f.check(v.Segment > 0, "it is of no segment")
}

// labelFields encodes or decodes the labels and the tags, which share one list.
func (v *Version) labelFields(f *fields) {
	tags := codec.Tags{List: v.Tags, Order: v.Order, Lost: v.LostTags}
	labels := codec.PackTags(v.Labels, tags)
	if f.Labels(&labels); f.Decoding() {
		v.Labels, tags = codec.UnpackTags(labels)
		v.Tags, v.Order, v.LostTags = tags.List, tags.Order, tags.Lost
	}
}
