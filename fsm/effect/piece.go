// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package effect

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// These limits are part of [table.Level3] and must not change.
const (
	maxLongResult = 1_000_000
	maxPiece      = 256 << 10
	// maxStagedPieces limits the total size of the incomplete results in a journal, which arrive in
	// pieces. Pieces from a caller that crashed remain until the effect is finished.
	maxStagedPieces = 256 << 20
)

// Piece describes the part of a long result that a [FinishEffect] carries. Pieces must arrive in
// order, and the last one finishes the effect.
type Piece struct {
	// Offset is where the piece begins. Size and SHA256 describe the whole result.
	Offset, Size uint64
	SHA256       hawser.Hash
}

// minChunkedPiece is the min size of a chunked result's pieces, except for the last one. It is part of
// [table.Level11].
const minChunkedPiece = 64 << 10

// Level returns the feature level that the piece needs. p may be nil.
func (p *Piece) Level() uint32 {
	switch {
	case p == nil:
		return 0
	case isChunked(p.Size):
		return table.Level11
	}
	return table.Level3
}

// holds reports whether data is a valid piece of a long result: it must be non-empty, within the
// size limits, and fit into the result at p.Offset.
func (p *Piece) holds(data []byte) bool {
	n := uint64(len(data))
	if isChunked(p.Size) && n < minChunkedPiece && p.Offset+n != p.Size {
		return false
	}
	return n > 0 && n <= maxPiece && p.Size <= maxChunkedResult && p.Offset < p.Size && n <= p.Size-p.Offset && p.SHA256 != hawser.Hash{}
}

// piecesKey returns the key prefix of an effect's pieces. The result's digest follows the prefix,
// so that the pieces of two callers do not mix.
func piecesKey(journal uint64, id string) []byte {
	return append(effectKey(journal, journalPieces, id), 0)
}

// assemble appends a piece to the earlier ones. It returns the whole result after the last piece,
// and otherwise nil. A repeated piece changes nothing.
func (f *Effects) assemble(id string, p *Piece, data []byte) (whole []byte, refusal, err error) {
	if isChunked(p.Size) {
		return f.assembleChunked(id, p, data)
	}
	j := &f.links[0] // the effect exists, so the agent has a journal
	key := append(piecesKey(j.number, id), p.SHA256[:]...)
	staged, err := f.c.Get(key)
	switch have := uint64(len(staged)); {
	case err != nil || p.Offset < have:
		return nil, nil, err
	case p.Offset > have:
		return nil, effectError(hawser.CodeInvalid, "finish effect", f.a.ID, id, "a piece starts at byte %d of the result, but %d bytes were received; send the pieces in order", p.Offset, have), nil
	}
	whole = slices.Concat(staged, data)
	if uint64(len(whole)) == p.Size {
		return f.verify(id, p, whole)
	}
	return nil, f.stage(id, key, whole, uint64(len(data))), nil
}

// assembleChunked is [Effects.assemble] for a chunked result. It stores each piece separately, under
// the offset of its end.
func (f *Effects) assembleChunked(id string, p *Piece, data []byte) (whole []byte, refusal, err error) {
	keyOf := func(end uint64) []byte {
		return binary.BigEndian.AppendUint64(append(piecesKey(f.links[0].number, id), p.SHA256[:]...), end)
	}
	end := p.Offset + uint64(len(data))
	if end == p.Size {
		whole = make([]byte, p.Size)
		copy(whole[p.Offset:], data)
	}
	for at := p.Offset; at > 0; {
		previous, err := f.c.Get(keyOf(at))
		if err != nil {
			return nil, nil, err
		}
		if len(previous) == 0 {
			return nil, effectError(hawser.CodeInvalid, "finish effect", f.a.ID, id, "a piece starts at byte %d of the result, where no piece ends; send the pieces in order", p.Offset), nil
		}
		if whole == nil {
			break
		}
		at -= uint64(len(previous))
		copy(whole[at:], previous)
	}
	if whole != nil {
		return f.verify(id, p, whole)
	}
	if repeated, err := f.c.Get(keyOf(end)); err != nil || repeated != nil {
		return nil, nil, err
	}
	return nil, f.stage(id, keyOf(end), data, uint64(len(data))), nil
}

// verify returns the assembled result if it has the digest that its pieces name.
func (f *Effects) verify(id string, p *Piece, assembled []byte) (whole []byte, refusal, err error) {
	if sha256.Sum256(assembled) != p.SHA256 {
		return nil, effectError(hawser.CodeInvalid, "finish effect", f.a.ID, id, "the pieces do not match the SHA-256 of the result"), nil
	}
	return assembled, nil, nil
}

// stage stores a part of an incomplete result, which grows by the given number of bytes.
func (f *Effects) stage(id string, key, value []byte, growth uint64) (refusal error) {
	j := &f.links[0]
	if j.staged+growth > maxStagedPieces {
		return effectError(hawser.CodeTooLarge, "finish effect", f.a.ID, id, "open effects hold %d bytes of incomplete results; resolve those effects", j.staged)
	}
	j.staged += growth
	f.c.PutListed(key, value)
	f.c.putJournal(j.number, j.journalRecord)
	return nil
}

// dropPieces removes the stored pieces of an effect's incomplete result, when the effect finishes.
// The caller must store the journal.
func (c Journals) dropPieces(j *journalLink, id string) error {
	if j.staged == 0 {
		return nil
	}
	var keys [][]byte
	lower := piecesKey(j.number, id)
	err := c.Scan(lower, table.KeyAfter(lower), func(key, value []byte) (bool, error) {
		keys, j.staged = append(keys, bytes.Clone(key)), j.staged-uint64(len(value))
		return true, nil
	})
	for _, key := range keys {
		c.Drop(key)
	}
	return err
}
