// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package encryption

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"sort"
	"sync"

	"github.com/hawserdb/hawser/internal/storage/iofault"
)

const (
	// spanSize is the approximate amount of plaintext that is decrypted at once. The index has one
	// entry per span.
	spanSize = 64 << 10
	// maxWrite is the maximum size of a stream record.
	maxWrite = 1 << 30
)

// stream is an append-only encrypted file with one record per write. It is safe for concurrent use.
type stream struct {
	raw  Raw
	aead aead

	mu    sync.Mutex
	count uint64
	// spans is an index of the file's encrypted records, with one entry for about every spanSize
	// bytes. The field size is the number of plaintext bytes indexed so far, and the field end is
	// the file offset at which they end.
	spans     []span
	size, end int64
	// fullyIndexed is set if the index in the field spans covers every record of the file.
	fullyIndexed bool

	cachedAt int64 // the plaintext offset at which the bytes in the field cached begin
	cached   []byte
	in       *bufio.Reader
	body     bytes.Buffer
	scratch  []byte
}

// span locates the first of several consecutive encrypted records, by its offset in the plaintext
// and its offset in the file.
type span struct{ content, file int64 }

func newStream(raw Raw, with aead, isNew bool) *stream {
	return &stream{raw: raw, aead: with, end: int64(headerSize), fullyIndexed: isNew}
}

// ReadAt implements io.ReaderAt.
func (s *stream) ReadAt(p []byte, off int64) (n int, err error) {
	if off < 0 {
		return 0, errors.New("offset is negative")
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for n < len(p) {
		at := off + int64(n)
		if err := s.find(at); err != nil {
			return n, err
		}
		if at >= s.size {
			return n, io.EOF
		}
		n += copy(p[n:], s.cached[at-s.cachedAt:])
	}
	return n, nil
}

// length returns the length of the plaintext.
func (s *stream) length() (int64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	err := s.find(math.MaxInt64)
	return s.size, err
}

// find decrypts the group of records that contains plaintext offset at into s.cached, if there is
// such a group.
func (s *stream) find(at int64) error {
	for at >= s.size && !s.fullyIndexed {
		if err := s.extend(); err != nil {
			return err
		}
	}
	if at >= s.size || at >= s.cachedAt && at < s.cachedAt+int64(len(s.cached)) {
		return nil
	}
	i := sort.Search(len(s.spans), func(i int) bool { return s.spans[i].content > at })
	end := s.size
	if i < len(s.spans) {
		end = s.spans[i].content
	}
	from := s.spans[i-1]
	data, _, err := s.read(from, end-from.content)
	if err == nil && from.content+int64(len(data)) < end {
		err = ErrDamaged
	}
	s.cachedAt, s.cached = from.content, data
	return err
}

// extend adds the next span of records to the index.
func (s *stream) extend() error {
	from := span{s.size, s.end}
	data, end, err := s.read(from, spanSize)
	if err != nil {
		return err
	}
	if len(data) > 0 {
		s.spans = append(s.spans, from)
	}
	s.cachedAt, s.cached = from.content, data
	s.size, s.end, s.fullyIndexed = from.content+int64(len(data)), end, len(data) < spanSize
	return nil
}

// read decrypts records starting at from until it has size bytes or the records end. It also
// returns the file offset of the next record.
func (s *stream) read(from span, size int64) (data []byte, end int64, err error) {
	data, end = s.cached[:0], from.file
	s.cached = nil
	section := io.NewSectionReader(s.raw, end, math.MaxInt64-end)
	if s.in == nil {
		s.in = bufio.NewReaderSize(section, spanSize)
	} else {
		s.in.Reset(section)
	}
	for int64(len(data)) < size {
		record, err := s.next()
		if err != nil {
			return nil, 0, err
		}
		content, _, err := openRecord(s.aead, record, from.content+int64(len(data)))
		if err != nil || len(content) == 0 {
			break // a crash left a partial record
		}
		data, end = append(data, content...), end+int64(len(record))
	}
	return data, end, nil //nolint:nilerr // a partial record ends the stream
}

// next reads the next record, which may be incomplete or invalid.
func (s *stream) next() ([]byte, error) {
	s.body.Reset()
	_, err := io.CopyN(&s.body, s.in, headSize)
	if err == nil {
		if length := binary.LittleEndian.Uint32(s.body.Bytes()); length > 0 && length <= maxWrite {
			_, err = io.CopyN(&s.body, s.in, int64(length)+tagSize)
		}
	}
	if iofault.IsEnd(err) {
		err = nil
	}
	return s.body.Bytes(), err
}

// write encrypts p and appends it to the file as one record.
func (s *stream) write(p []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(p) > maxWrite {
		return fmt.Errorf("a write of %d bytes exceeds the limit of %d", len(p), maxWrite)
	}
	if len(p) == 0 {
		return nil
	}
	s.count++
	s.scratch = appendRecord(s.scratch[:0], s.aead, s.count, s.size, p, false)
	if _, err := s.raw.WriteAt(s.scratch, s.end); err != nil {
		return err
	}
	if n := len(s.spans); n == 0 || s.size-s.spans[n-1].content >= spanSize {
		s.spans = append(s.spans, span{s.size, s.end})
	}
	s.size, s.end = s.size+int64(len(p)), s.end+int64(len(s.scratch))
	if cap(s.scratch) > maxScratch {
		s.scratch = nil
	}
	return nil
}

// maxScratch is the size of the largest buffer that a stream keeps between writes.
const maxScratch = 1 << 20
