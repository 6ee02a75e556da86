// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshot

import (
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
)

// itemPos is the position of an item. It combines the file offset of the frame with the item's offset
// in the decompressed frame.
type itemPos int64

const itemPosBits = 20 // bits for the offset within a frame, which is below maxFrame

func makeItemPos(frame int64, at int) itemPos { return itemPos(frame<<itemPosBits | int64(at)) }

func (p itemPos) frame() int64 { return int64(p) >> itemPosBits }
func (p itemPos) at() int      { return int(p & (1<<itemPosBits - 1)) }

// maxOffset is the largest file size whose item positions fit in an int64.
const maxOffset = 1 << (63 - itemPosBits)

// errEnd means that a scanner has read its last frame. It is private, so no error of the underlying
// reader can match it.
var errEnd = errors.New("no more items")

// scanner reads the items of consecutive frames.
type scanner struct {
	a    *Archive
	kind frameKind
	next int64 // offset of the next frame
	end  int64 // end offset of the last frame

	payload []byte // payload of the current frame
	frame   int64  // offset of the current frame
	at      int    // offset of the next item in payload
}

func (a *Archive) scan(kind frameKind, begin, end int64) *scanner {
	return &scanner{a: a, kind: kind, next: begin, end: end}
}

// nextEncoded returns the next encoded item, or errEnd after the last. The caller may retain the bytes.
// After a damaged frame, the next call continues with the following frame if the damaged frame's
// header is readable.
func (s *scanner) nextEncoded() ([]byte, itemPos, error) {
	if s.at >= len(s.payload) {
		if s.next >= s.end {
			return nil, 0, errEnd
		}
		payload, next, err := readFrame(s.a.r, s.kind, s.next, s.end)
		s.payload, s.frame, s.at = payload, s.next, 0
		s.next = next
		if next == 0 {
			s.next = s.end
		}
		if err != nil {
			s.payload = nil
			return nil, makeItemPos(s.frame, 0), err
		}
	}
	p := makeItemPos(s.frame, s.at)
	n, k := binary.Uvarint(s.payload[s.at:])
	if k <= 0 || n == 0 || n > uint64(len(s.payload)-s.at-k) {
		s.at = len(s.payload)
		return nil, p, corruptAt(s.frame, "an item extends past the end of its frame")
	}
	from := s.at + k
	s.at = from + int(n)
	return s.payload[from:s.at:s.at], p, nil
}

// nextItem returns the next item, decoded.
func (s *scanner) nextItem() (Item, itemPos, error) {
	encoded, p, err := s.nextEncoded()
	if err != nil {
		return nil, p, err
	}
	item, err := ParseItem(encoded)
	if err != nil {
		return nil, p, inFrame(p, err)
	}
	return item, p, nil
}

// inFrame adds an item's position to err and preserves its code.
func inFrame(p itemPos, err error) error {
	return fmt.Errorf("at offset %d, byte %d of the frame: %w", p.frame(), p.at(), err)
}

// Items returns the items of an agent's section: the agent, the segments and contents that no
// earlier section holds, and the versions. The sequence ends after its first error. If it ends
// without an error, it has returned as many versions as the entry states.
func (a *Archive) Items(e Entry) iter.Seq2[Item, error] {
	return func(yield func(Item, error) bool) {
		s := a.scan(frameAgent, e.offset, e.offset+e.length)
		var read tally
		for {
			item, _, err := s.nextItem()
			if errors.Is(err, errEnd) {
				break
			}
			if !yield(item, err) || err != nil {
				return
			}
			read.addItem(item)
		}
		if isLender := e.ID.IsZero(); !isLender && read.Versions != e.Versions {
			yield(nil, corruptAt(e.offset, "read %d versions of agent %q, expected %d", read.Versions, e.ID.String(), e.Versions))
		}
	}
}

// Lenders returns the parts of the archive that belong to other agents and hold keyframes or deltas
// that agent e needs. A part may cover several consecutive agents.
// The returned entries are valid only for [Archive.Items] and [Entry.Offset].
func (e Entry) Lenders() []Entry {
	lenders := make([]Entry, len(e.needs))
	for i, s := range e.needs {
		lenders[i] = Entry{offset: s.offset, length: s.length}
	}
	return lenders
}

// Encoded returns all items except those of [Archive.Access], in order and in the encoded form that
// an import accepts. It checks the frames, and at the end compares the numbers of items with the
// summary; [Archive.Verify] checks the items. The sequence ends after its first error.
func (a *Archive) Encoded() iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		var read tally
		for _, s := range []*scanner{
			a.scan(frameCluster, a.begin, a.trailer.agents), a.scan(frameAgent, a.trailer.agents, a.trailer.table),
			a.scan(frameWork, a.work, a.trailer.summary),
		} {
			for {
				item, _, err := s.nextEncoded()
				if errors.Is(err, errEnd) {
					break
				}
				if err == nil {
					err = read.addEncoded(item)
				}
				if err == nil && a.header.Access && s.kind == frameCluster && itemType(item[0]).isAccess() {
					continue
				}
				if !yield(item, err) || err != nil {
					return
				}
			}
		}
		if err := a.checkCounts(read.Summary); err != nil {
			yield(nil, err)
		}
	}
}
