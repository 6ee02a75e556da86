// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package delta

import "sort"

// These constants limit the number of parts, which are copied or inserted ranges, in a delta that
// [Join] builds. Without a limit, deltas that repeatedly copy the same ranges would multiply the
// parts. Most states have a few parts per delta.
const (
	baseMaxParts = 64
	partSize     = 1 << 10 // a joined delta may have one more part for every partSize bytes of the target
)

func maxParts(size int64) int { return baseMaxParts + int(size/partSize) }

// Join combines a sequence of deltas into one, without building the intermediate states. base is
// the size of the first delta's base. The literals of the result are uncompressed, so readers need
// no zstd. Join returns false if the deltas insert more bytes than the target has, or split it into
// too many parts. It returns the same errors as [Apply].
func Join(base int64, deltas [][]byte, limit int64) ([]byte, bool, error) {
	var joined parts
	joined.copy(0, base)
	inserted := int64(0)
	for _, delta := range deltas {
		h, err := parseAndCheck(delta, joined.size, limit)
		if err != nil {
			return nil, false, err
		}
		if inserted += h.literals; inserted > h.Size {
			return nil, false, nil
		}
		literals := make([]byte, h.literals)
		if err := h.unpack(literals); err != nil {
			return nil, false, err
		}
		var ok bool
		if joined, ok = joined.after(h, literals, maxParts(h.Size)); !ok {
			return nil, false, nil
		}
	}
	return joined.plain(base), true, nil
}

// parts describes a target as a list of literal and copied ranges.
type parts struct {
	list []part
	size int64
}

// part is a range of the target. It is copied from the base if literals is nil.
type part struct {
	at, size int64 // range in the target
	literals []byte
	from     int64 // offset in the base
}

// after returns the list of parts that describes the state after applying delta h to the state that
// p describes. It returns false if that list would have more than limit parts.
func (p parts) after(h header, literals []byte, limit int) (parts, bool) {
	next := parts{list: make([]part, 0, len(p.list)+8)}
	for ops := newOpReader(h); ; {
		o, ok := ops.read()
		if !ok {
			return next, true
		}
		next.insert(literals[:o.insert])
		literals = literals[o.insert:]
		from, end := o.from, o.from+o.copy
		for i := sort.Search(len(p.list), func(i int) bool { return p.list[i].at+p.list[i].size > from }); from < end; i++ {
			old := p.list[i]
			skip, n := from-old.at, min(old.at+old.size, end)-from
			if old.literals != nil {
				next.insert(old.literals[skip : skip+n])
			} else {
				next.copy(old.from+skip, n)
			}
			if from += n; len(next.list) > limit {
				return parts{}, false
			}
		}
	}
}

func (p *parts) insert(literals []byte) {
	if n := int64(len(literals)); n > 0 {
		p.list = append(p.list, part{at: p.size, size: n, literals: literals})
		p.size += n
	}
}

func (p *parts) copy(from, n int64) {
	if last := len(p.list) - 1; last >= 0 && p.list[last].literals == nil && p.list[last].from+p.list[last].size == from {
		p.list[last].size += n
	} else if n > 0 {
		p.list = append(p.list, part{at: p.size, size: n, from: from})
	}
	p.size += n
}

// plain encodes p as a delta with uncompressed literals.
func (p parts) plain(base int64) []byte {
	var w opWriter
	for _, part := range p.list {
		if part.literals != nil {
			w.insert(part.literals)
		} else {
			w.copy(int(part.from), int(part.size))
		}
	}
	w.finish()
	h := header{BaseSize: base, Size: p.size, literals: int64(len(w.literals)), crc: checksum(w.literals), ops: w.ops}
	return h.appendPlain(make([]byte, 0, maxHeader+len(w.ops)+len(w.literals)), w.literals)
}
