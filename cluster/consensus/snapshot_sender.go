// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"path/filepath"
	"regexp"
	"strconv"

	"github.com/hashicorp/raft"

	"github.com/hawserdb/hawser/internal/storage/disk"
	"github.com/hawserdb/hawser/internal/storage/encryption"
)

// This file supports nodes of releases 0.0.1 and 0.1.0, and can be removed when upgrades from them
// are no longer supported. Such a node also fetches a checkpoint, but only while the leader is in
// the node's own configuration. After six failed attempts it asks the leader to send the checkpoint
// as a stream of files. Later releases never request the stream, and cannot read it. All numbers
// are little-endian.
//
//	stream  = header  file...  trailer
//	header  = "hawsrck1"  count u32  crc u32
//	file    = name-length u16  name  size u64  crc u32  data[size]  crc u32
//	trailer = "hawsrend"  crc u32
//
// The crc in the header and the first crc of each file cover the preceding bytes of that part. The
// crc after the data covers the data. The trailer's crc covers the data checksums of all files. All
// are CRC32C.
const (
	streamMagic   = "hawsrck1"
	streamEnd     = "hawsrend"
	headerSize    = 8 + 4 + 4
	trailerSize   = 8 + 4
	fileFrameSize = 2 + 8 + 4 + 4
	maxFileName   = 128
)

// fileNames matches the names of the engine's checkpoint files.
var fileNames = regexp.MustCompile(`^([0-9]{6,20}\.(sst|blob|log)|(MANIFEST|OPTIONS)-[0-9]{6,20}|CURRENT|marker\.[a-z-]{1,40}\.[0-9]{6,20}\.[A-Za-z0-9-]{1,60})$`)

// CheckFileName returns an error unless name is a valid name for a checkpoint file. A file received
// from another node must not be created under any other name.
func CheckFileName(name string) error {
	if len(name) > maxFileName || !fileNames.MatchString(name) {
		return fmt.Errorf("%q is not a checkpoint file", name)
	}
	return nil
}

// lockName is the engine's lock file. Reading a checkpoint's metadata creates it, but it is not
// part of the checkpoint.
const lockName = "LOCK"

// streamFile is a file of a checkpoint.
type streamFile struct {
	name string
	size int64
}

// listCheckpoint returns the files in dir and the exact size of their stream.
func listCheckpoint(files disk.FS, keys *encryption.Keys, dir string) ([]streamFile, int64, error) {
	entries, err := files.ReadDir(dir)
	if err != nil {
		return nil, 0, err
	}
	list, total := make([]streamFile, 0, len(entries)), int64(headerSize+trailerSize)
	for _, e := range entries {
		if e.Name() == lockName {
			continue
		}
		info, err := e.Info()
		if err != nil {
			return nil, 0, err
		}
		if err := CheckFileName(e.Name()); err != nil || !info.Mode().IsRegular() {
			return nil, 0, errors.Join(fmt.Errorf("checkpoint %s contains %q, which cannot be sent", dir, e.Name()), err)
		}
		size, err := keys.Size(files, filepath.Join(dir, e.Name()))
		if err != nil {
			return nil, 0, err
		}
		list = append(list, streamFile{e.Name(), size})
		total += fileFrameSize + int64(len(e.Name())) + size
	}
	return list, total, nil
}

// writeStream writes the files in dir to w.
func writeStream(w io.Writer, files disk.FS, keys *encryption.Keys, dir string, list []streamFile) error {
	header := binary.LittleEndian.AppendUint32([]byte(streamMagic), uint32(len(list)))
	if _, err := w.Write(appendCRC(header)); err != nil {
		return err
	}
	var sums []byte
	for _, f := range list {
		sum, err := writeStreamFile(w, files, keys, dir, f)
		if err != nil {
			return fmt.Errorf("send %s: %w", f.name, err)
		}
		sums = binary.LittleEndian.AppendUint32(sums, sum)
	}
	_, err := w.Write(binary.LittleEndian.AppendUint32([]byte(streamEnd), crc32.Checksum(sums, castagnoli)))
	return err
}

func writeStreamFile(w io.Writer, files disk.FS, keys *encryption.Keys, dir string, f streamFile) (uint32, error) {
	head := binary.LittleEndian.AppendUint16(nil, uint16(len(f.name)))
	head = append(head, f.name...)
	head = binary.LittleEndian.AppendUint64(head, uint64(f.size))
	if _, err := w.Write(appendCRC(head)); err != nil {
		return 0, err
	}
	src, err := keys.Open(files, filepath.Join(dir, f.name))
	if err != nil {
		return 0, err
	}
	defer func() { _ = src.Close() }()
	sum := crc32.New(castagnoli)
	if _, err := io.CopyN(io.MultiWriter(w, sum), io.NewSectionReader(src, 0, f.size), f.size); err != nil {
		return 0, err
	}
	_, err = w.Write(binary.LittleEndian.AppendUint32(nil, sum.Sum32()))
	return sum.Sum32(), err
}

// openCheckpoint creates a checkpoint in dir and returns its stream.
func (s *snapshotStore) openCheckpoint(dir string) (*raft.SnapshotMeta, *io.PipeReader, error) {
	if err := s.files.MkdirAll(s.send, 0o700); err != nil {
		return nil, nil, err
	}
	meta, err := s.machine.Checkpoint(dir)
	if err != nil {
		return nil, nil, err
	}
	list, size, err := listCheckpoint(s.files, s.keys, dir)
	if err != nil {
		return nil, nil, err
	}
	m, err := snapshotMeta(meta, size)
	if err != nil {
		return nil, nil, err
	}
	r, w := io.Pipe()
	go func() { w.CloseWithError(writeStream(w, s.files, s.keys, dir, list)) }() // ends when r is read to its end or closed
	return m, r, nil
}

// offeredState is the data of a snapshot offer. It is empty until a member asks for it, because a
// checkpoint links every file of the store. It is not safe for concurrent use.
type offeredState struct {
	store *snapshotStore
	// meta is the value that raft has received from Open. After a successful transfer, raft reads
	// the member's new index from it.
	meta *raft.SnapshotMeta
	// dir and stream are set by prepare.
	dir    string
	stream *io.PipeReader
}

// prepare creates a checkpoint, which may be newer than the offer. It updates req and o.meta to
// describe that checkpoint.
func (o *offeredState) prepare(req *raft.InstallSnapshotRequest) error {
	o.dir = filepath.Join(o.store.send, strconv.FormatUint(o.store.opened.Add(1), 10))
	meta, stream, err := o.store.openCheckpoint(o.dir)
	if err != nil {
		return fmt.Errorf("create a checkpoint to send: %w", err)
	}
	o.stream = stream
	*o.meta = *meta
	req.LastLogIndex = meta.Index
	req.LastLogTerm = meta.Term
	req.Configuration = raft.EncodeConfiguration(meta.Configuration)
	req.ConfigurationIndex = meta.ConfigurationIndex
	req.Size = meta.Size
	return nil
}

// Read implements io.Reader.
func (o *offeredState) Read(b []byte) (int, error) {
	if o.stream == nil {
		return 0, io.EOF
	}
	return o.stream.Read(b)
}

// Close implements io.Closer and removes the checkpoint, if there is one.
func (o *offeredState) Close() error {
	if o.stream != nil {
		_ = o.stream.Close() // never fails
	}
	if o.dir == "" {
		return nil
	}
	return o.store.files.RemoveAll(o.dir)
}
