// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"

	"github.com/hawserdb/hawser/internal/storage/disk"
)

// logEndMarker records a lower bound for the end of the log. On open, both backends discard an
// apparently torn write at the end of the log, but a flipped bit in the newest entries looks
// exactly the same. The marker distinguishes the two. It is written in place, without an fsync,
// after the log's fsync. So it never refers to an entry that is not durable, and after a kill it
// refers to the last entry. It is durably rewound before a suffix is deleted.
//
//	+-----------------+-----------------+-------------------+-----------------+
//	| "hawsrmk1"      | index (u64, LE) | checksum (u32)    | CRC32C (u32)    |
//	+-----------------+-----------------+-------------------+-----------------+
//
// checksum is the entry's checksum, and the CRC covers all preceding bytes. Index 0 means unknown.
// The 24 bytes lie in one sector.
type logEndMarker struct {
	f    disk.File
	path string
}

const (
	markMagic = "hawsrmk1"
	markSize  = 24
)

// position is the index and checksum of an entry.
type position struct {
	index uint64
	sum   uint32
}

func encodeMark(p position) []byte {
	b := append(make([]byte, 0, markSize), markMagic...)
	b = binary.LittleEndian.AppendUint64(b, p.index)
	b = binary.LittleEndian.AppendUint32(b, p.sum)
	return binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

func decodeMark(b []byte) (position, error) {
	if len(b) != markSize {
		return position{}, fmt.Errorf("size is %d bytes, want %d", len(b), markSize)
	}
	if string(b[:8]) != markMagic {
		return position{}, errors.New("not an end mark file")
	}
	if got, want := crc32.Checksum(b[:20], castagnoli), binary.LittleEndian.Uint32(b[20:]); got != want {
		return position{}, fmt.Errorf("checksum is %08x, want %08x", got, want)
	}
	return position{index: binary.LittleEndian.Uint64(b[8:]), sum: binary.LittleEndian.Uint32(b[16:])}, nil
}

// createMark creates an end marker with an unknown position.
func createMark(files disk.FS, path string) error {
	return disk.WriteFile(files, path, encodeMark(position{}))
}

// openMark opens an existing end marker, and returns it with the index and checksum of the log
// entry that it records.
func openMark(files disk.FS, path string) (*logEndMarker, position, error) {
	b, err := disk.ReadFile(files, path)
	if err != nil {
		return nil, position{}, damaged(path, "read the end mark of the log: %w", err)
	}
	p, err := decodeMark(b)
	if err != nil {
		return nil, position{}, damaged(path, "read the end mark of the log: %w", err)
	}
	f, err := files.OpenFile(path, os.O_WRONLY, 0o600)
	if err != nil {
		return nil, position{}, err
	}
	return &logEndMarker{f: f, path: path}, p, nil
}

// advance records p, which must already be durable, as the last entry. It does not sync.
func (m *logEndMarker) advance(p position) error {
	_, err := m.f.WriteAt(encodeMark(p), 0)
	return err
}

// rewind records p as the last entry and syncs the marker.
func (m *logEndMarker) rewind(p position) error {
	if err := m.advance(p); err != nil {
		return err
	}
	return m.f.Sync()
}

// Close closes the file.
func (m *logEndMarker) Close() error { return m.f.Close() }
