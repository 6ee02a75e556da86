// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package effect

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// These limits are part of [table.Level11].
const (
	// maxChunkedResult limits a result. One that exceeds maxLongResult is stored in chunks, so that no
	// value, response or step of an import grows with it.
	maxChunkedResult = 16 << 20
	// chunkSize is the size of every chunk but the last.
	chunkSize = 512 << 10
)

// isChunked reports whether a result of the given size is stored in chunks.
func isChunked(size uint64) bool { return size > maxLongResult }

// maxResult returns the size of the largest result at the cluster's feature level.
func (c Journals) maxResult() uint64 {
	if c.State.Level < table.Level11 {
		return maxLongResult
	}
	return maxChunkedResult
}

// chunkKey returns the key of the chunk that contains the byte at offset.
func chunkKey(journal uint64, id string, offset uint64) []byte {
	return binary.BigEndian.AppendUint64(append(effectKey(journal, journalChunk, id), 0), offset/chunkSize)
}

// putResult stores a result that is not empty.
func (c Journals) putResult(journal uint64, id string, result []byte) {
	if isChunked(uint64(len(result))) {
		c.putChunks(journal, id, 0, result)
		return
	}
	c.PutListed(effectKey(journal, journalResult, id), result)
}

// putChunks stores the part of a result that starts at offset, which is a multiple of chunkSize.
func (c Journals) putChunks(journal uint64, id string, offset uint64, data []byte) {
	for chunk := range slices.Chunk(data, chunkSize) {
		c.PutListed(chunkKey(journal, id, offset), chunk)
		offset += chunkSize
	}
}

// dropResult removes a result of the given size.
func (c Journals) dropResult(journal uint64, id string, size uint64) {
	if !isChunked(size) {
		c.Drop(effectKey(journal, journalResult, id))
		return
	}
	for offset := uint64(0); offset < size; offset += chunkSize {
		c.Drop(chunkKey(journal, id, offset))
	}
}

// appendResult extends the result of e during an import. The caller must store e.
func (c Journals) appendResult(journal uint64, id string, e *effectRecord, data []byte) error {
	size := e.size + uint64(len(data))
	if isChunked(e.size) {
		start := (e.size - 1) / chunkSize * chunkSize
		last, err := c.chunk(journal, id, e, start)
		if err != nil {
			return err
		}
		c.putChunks(journal, id, start, slices.Concat(last, data))
		e.size = size
		return nil
	}
	result, err := c.result(journal, id, e)
	if err != nil {
		return err
	}
	result = slices.Concat(result, data)
	if isChunked(size) {
		c.dropResult(journal, id, e.size)
		c.putChunks(journal, id, 0, result)
		e.digest = hawser.Hash{}
	} else {
		c.Put(effectKey(journal, journalResult, id), result)
		e.digest = sha256.Sum256(result)
	}
	e.size = size
	return nil
}

// chunk returns the bytes of a chunked result from offset to the end of that chunk. offset must be
// less than the result's size.
func (c Journals) chunk(journal uint64, id string, e *effectRecord, offset uint64) ([]byte, error) {
	chunk, err := c.Get(chunkKey(journal, id, offset))
	if err != nil {
		return nil, err
	}
	skipped := offset % chunkSize
	if uint64(len(chunk)) != min(chunkSize, e.size-offset+skipped) {
		return nil, table.Damaged("result of effect "+id, table.ErrMalformed)
	}
	return chunk[skipped:], nil
}

// inlineResult returns the result of an effect, or nil if it is chunked.
func (c Journals) inlineResult(journal uint64, id string, e *effectRecord) ([]byte, error) {
	if e.size == 0 || e.isGone() || isChunked(e.size) {
		return nil, nil
	}
	result, err := c.Get(effectKey(journal, journalResult, id))
	if err == nil && uint64(len(result)) != e.size {
		err = table.Damaged("result of effect "+id, table.ErrMalformed)
	}
	return result, err
}

// result returns the whole result of an effect.
func (c Journals) result(journal uint64, id string, e *effectRecord) ([]byte, error) {
	if e.isGone() || !isChunked(e.size) {
		return c.inlineResult(journal, id, e)
	}
	result := make([]byte, 0, e.size)
	for offset := uint64(0); offset < e.size; offset += chunkSize {
		chunk, err := c.chunk(journal, id, e, offset)
		if err != nil {
			return nil, err
		}
		result = append(result, chunk...)
	}
	return result, nil
}

// hasChunkedResult reports whether p is a piece of the chunked result that an effect has. The record
// has no digest of such a result, so this function computes it. Only a retry needs that.
func (f *Effects) hasChunkedResult(id string, p *Piece) (bool, error) {
	if p == nil || !isChunked(p.Size) {
		return false, nil
	}
	e, depth, err := f.c.find(f.links, id)
	if err != nil || e == nil || e.size != p.Size {
		return false, err
	}
	result, err := f.c.result(f.links[depth].number, id, e)
	return err == nil && sha256.Sum256(result) == p.SHA256, err
}
