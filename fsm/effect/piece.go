// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package effect

import (
	"bytes"
	"crypto/sha256"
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

// holds reports whether data is a valid piece of a long result: it must be non-empty, within the
// size limits, and fit into the result at p.Offset.
func (p *Piece) holds(data []byte) bool {
	n := uint64(len(data))
	return n > 0 && n <= maxPiece && p.Size <= maxLongResult && p.Offset < p.Size && n <= p.Size-p.Offset && p.SHA256 != hawser.Hash{}
}

// piecesKey returns the key prefix of an effect's pieces. The result's digest follows the prefix,
// so that the pieces of two callers do not mix.
func piecesKey(journal uint64, id string) []byte {
	return append(effectKey(journal, journalPieces, id), 0)
}

// assemble appends a piece to the earlier ones. It returns the whole result after the last piece,
// and otherwise nil. A repeated piece changes nothing.
func (f *Effects) assemble(id string, p *Piece, data []byte) (whole []byte, refusal, err error) {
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
	switch isLast := uint64(len(whole)) == p.Size; {
	case isLast && sha256.Sum256(whole) != p.SHA256:
		return nil, effectError(hawser.CodeInvalid, "finish effect", f.a.ID, id, "the pieces do not match the SHA-256 of the result"), nil
	case isLast:
		return whole, nil, nil
	case j.staged+uint64(len(data)) > maxStagedPieces:
		return nil, effectError(hawser.CodeTooLarge, "finish effect", f.a.ID, id, "open effects hold %d bytes of incomplete results; resolve those effects", j.staged), nil
	}
	j.staged += uint64(len(data))
	f.c.PutListed(key, whole)
	f.c.putJournal(j.number, j.journalRecord)
	return nil, nil, nil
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
