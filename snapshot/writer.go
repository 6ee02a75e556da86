// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshot

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"io"

	"github.com/hawserdb/hawser"
)

// Writer writes an archive. It rejects items that are not in the order described at [Item]. It is
// not safe for concurrent use. After an error, all later writes return the same error.
type Writer struct {
	w      io.Writer
	header Header
	offset int64
	sum    hash.Hash
	err    error
	closed bool
	// held contains the output until all policies are known, because they determine the format in
	// the header. It is nil afterwards.
	held []byte

	kind    frameKind // kind of the frame being built
	payload []byte    // payload of the frame being built
	scratch []byte    // buffer for the encoded frame
	item    []byte

	order   orderChecker
	section *sectionChecker // validates the current agent's items; nil before the first agent
	deps    *dependencyTracker
	indexed int   // weight of a reader's index of the current agent; see checkWeight
	entry   Entry // table entry of the current agent
	table   tableWriter
	trailer trailer
	work    int64 // offset of the first work frame, or 0 until then
	summary Summary
}

// NewWriter returns a Writer that writes an archive with the given header to w. There is no need to
// buffer w, which receives frames of up to 1 MiB. Errors match hawser.ErrInvalid.
func NewWriter(w io.Writer, h Header) (*Writer, error) {
	h.TxnLog, h.Fences, h.Steps = false, false, false // until the marker arrives
	x := &Writer{w: w, sum: sha256.New(), kind: frameCluster, deps: newDependencyTracker(), header: h, trailer: trailer{format: h.format()}}
	x.summary.lateHeader = lateHeader{h.Continues, h.Position, h.AccessWithheld}
	b := encodeHeader(h)
	if _, err := parseHeader(b); err != nil || len(b) > maxHeader || h.Access && !h.Work || h.Position.Time < 0 {
		return nil, &hawser.Error{Code: hawser.CodeInvalid, Op: "archive", Msg: "invalid header", Err: err}
	}
	x.held, x.offset = b, int64(len(b))
	return x, nil
}

// Append adds an item to the archive and does not retain it. Errors match hawser.ErrCorrupt if the
// item is malformed or out of order, or come from the underlying writer.
func (w *Writer) Append(item Item) error {
	w.item = AppendItem(w.item[:0], item)
	return w.AppendEncoded(w.item)
}

// AppendEncoded is like Append for an encoded item.
func (w *Writer) AppendEncoded(encoded []byte) error {
	if w.closed && w.err == nil {
		w.err = errors.New("archive: the writer is closed")
	}
	if w.err == nil {
		w.err = w.append(encoded)
	}
	return w.err
}

func (w *Writer) append(encoded []byte) error {
	item, err := ParseItem(encoded)
	if err != nil {
		return err
	}
	if IsWork(encoded) {
		err = w.beginWork(item)
	} else if w.work > 0 {
		err = corruptItem("unexpected %s after the work items", item.itemType())
	}
	if err != nil {
		return err
	}
	if err := w.order.add(item); err != nil {
		return err
	}
	if agent, ok := item.(*Agent); ok {
		if err := w.beginAgent(agent); err != nil {
			return err
		}
	}
	if err := w.record(item); err != nil {
		return err
	}
	if len(w.payload)+binary.MaxVarintLen64+len(encoded) > maxFrame {
		if err := w.flush(); err != nil {
			return err
		}
	}
	w.payload = binary.AppendUvarint(w.payload, uint64(len(encoded)))
	w.payload = append(w.payload, encoded...)
	return nil
}

// record counts item and checks that it is consistent with the preceding items.
func (w *Writer) record(item Item) error {
	switch item.(type) {
	case *Policy:
		w.summary.Policies++
		w.header.Extended = w.header.Extended || IsExtended(item)
		return nil
	case *Floor:
		w.summary.Floors++
		return nil
	case *Token, *Rule, *Enforcement:
		return w.summary.addAccess(w.header, item)
	case *TxnLogMarker:
		w.header.TxnLog = true
		w.header.Fences = NeedsFences(item)
		w.header.Steps = NeedsSteps(item)
		return nil
	}
	if err := w.header.checkFormat(item); err != nil {
		return err
	}
	if w.work > 0 {
		w.summary.addWork(item)
		return nil
	}
	if w.section == nil {
		return corruptItem("unexpected %s before the first agent", item.itemType())
	}
	if err := w.section.add(item); err != nil {
		return err
	}
	switch item := item.(type) {
	case *Segment:
		w.deps.segment(item)
		w.summary.Segments++
		w.indexed += segmentWeight
	case *Content:
		// Clear the checker's reference to Data, which aliases a buffer that the next item
		// overwrites.
		w.section.content.Data = nil
		w.deps.content(item)
		w.summary.Contents++
		w.indexed++
	case *Version:
		w.deps.refer(item.Segment, item.Position)
		w.entry.addVersion(item)
		if item.State == hawser.VersionBad {
			w.summary.BadVersions++
		}
	}
	return nil
}

// addVersion adds v to the entry. The last version added is the head.
func (e *Entry) addVersion(v *Version) {
	e.Versions++
	e.ContentBytes += v.Size
	if e.Versions == 1 {
		e.Oldest = v.CreatedAt
	}
	e.Newest = v.CreatedAt
	copy(e.Fingerprint[:], v.SHA256[:])
}

func (w *Writer) beginAgent(agent *Agent) error {
	if err := w.endSection(); err != nil {
		return err
	}
	w.kind, w.section, w.indexed = frameAgent, &sectionChecker{}, 0
	w.entry = Entry{ID: agent.ID, Head: agent.Head, Live: agent.Live, offset: w.offset}
	return nil
}

// endSection finishes the current part of the file, which holds either the items that belong to no
// agent or the items of one agent.
func (w *Writer) endSection() error {
	if w.section != nil {
		if err := w.section.end(); err != nil {
			return err
		}
	}
	if err := w.flush(); err != nil {
		return err
	}
	if w.section == nil {
		w.trailer.agents = w.offset
		return w.release()
	}
	e := &w.entry
	e.length = w.offset - e.offset
	if err := checkWeight(w.indexed, e.length); err != nil {
		return fmt.Errorf("readers would reject agent %q: %w", e.ID.String(), err)
	}
	needs, err := w.deps.end(span{e.offset, e.length})
	if err != nil {
		return err
	}
	e.needs = needs
	w.summary.add(e)
	w.table.add(*e)
	w.section = nil
	return nil
}

// release writes the output that was buffered until the archive's format number was known, after
// updating the header in that buffer.
func (w *Writer) release() error {
	held := w.held
	copy(held, encodeHeader(w.header))
	w.held, w.offset, w.trailer.format = nil, 0, w.header.format()
	return w.write(held)
}

// flush writes the buffered items as a frame.
func (w *Writer) flush() error {
	if len(w.payload) == 0 {
		return nil
	}
	err := w.writeFrame(w.kind, w.payload)
	w.payload = w.payload[:0]
	return err
}

func (w *Writer) writeFrame(kind frameKind, payload []byte) error {
	w.scratch = appendFrame(w.scratch[:0], kind, w.offset, payload)
	return w.write(w.scratch)
}

func (w *Writer) write(b []byte) error {
	if w.held != nil {
		w.held, w.offset = append(w.held, b...), w.offset+int64(len(b))
		return nil
	}
	if _, err := w.w.Write(b); err != nil {
		w.err = err
		return err
	}
	w.sum.Write(b)
	w.offset += int64(len(b))
	return nil
}

// Close writes the table, the summary and the trailer. The file is not a valid archive until Close
// succeeds. Close does not close the underlying writer, and a second call does nothing.
func (w *Writer) Close() error {
	if w.err == nil && !w.closed {
		w.err = w.finish()
	}
	w.closed = true
	return w.err
}

// beginWork finishes the agents' part of the file when the first message, effect, transaction or
// other work item arrives.
func (w *Writer) beginWork(item Item) error {
	if !w.header.Work {
		return corruptItem("a %s item requires archive format %d", item.itemType(), workFormat)
	}
	if w.work > 0 {
		return nil
	}
	err := w.endAgents()
	w.kind, w.work = frameWork, w.offset
	return err
}

func (w *Writer) finish() error {
	if w.work == 0 {
		if err := w.endAgents(); err != nil {
			return err
		}
		w.work = w.offset
	}
	if err := w.flush(); err != nil {
		return err
	}
	w.trailer.summary = w.offset
	w.summary.WorkBytes = w.offset - w.work
	if err := w.writeFrame(frameSummary, encodeSummary(w.summary)); err != nil {
		return err
	}
	w.trailer.size = w.offset + int64(trailerSize)
	w.sum.Sum(w.trailer.sha[:0])
	return w.write(appendTrailer(nil, w.trailer))
}

// endAgents writes the table and its index.
func (w *Writer) endAgents() error {
	if err := w.endSection(); err != nil {
		return err
	}
	w.trailer.table = w.offset
	index, err := w.table.end(w.offset)
	if err != nil {
		return err
	}
	for i := range w.table.packed {
		setFrameOffset(w.table.packed[i], w.offset)
		if err := w.write(w.table.packed[i]); err != nil {
			return err
		}
	}
	w.trailer.index = w.offset
	for _, payload := range index {
		if err := w.writeFrame(frameIndex, payload); err != nil {
			return err
		}
	}
	return nil
}

// Summary returns the totals so far. They are complete after Close.
func (w *Writer) Summary() Summary { return w.summary }

// SHA256 returns the hash that identifies the archive. It is valid after Close.
func (w *Writer) SHA256() hawser.Hash { return w.trailer.sha }

// Size returns the bytes written so far.
func (w *Writer) Size() int64 { return w.offset }
