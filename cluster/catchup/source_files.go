// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package catchup

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/consensus"
	"github.com/hawserdb/hawser/internal/storage/disk"
	"github.com/hawserdb/hawser/internal/storage/encryption"
)

const (
	// chunkSize is the number of bytes read and sent at a time.
	chunkSize = 256 << 10
	// lockName is the file that the engine creates when it reads a checkpoint's metadata. It is not
	// part of the checkpoint.
	lockName = "LOCK"
)

// prepare makes a checkpoint and hashes its files.
func (s *Source) prepare(ctx context.Context, o *offer) {
	begin := time.Now()
	o.manifest, o.err = s.make(ctx, o)
	s.mu.Lock()
	if o.err != nil {
		s.dropLocked(o)
	}
	o.made, o.read = time.Now(), time.Now()
	s.mu.Unlock()
	close(o.done)
	if o.err != nil {
		s.cfg.Logger.Warn("failed to create a checkpoint for another member", "error", o.err)
		return
	}
	s.cfg.Logger.Info("checkpoint is ready to be fetched", "index", o.manifest.Meta.Index, "files", len(o.manifest.Files),
		"bytes", o.manifest.Bytes(), "took", time.Since(begin))
}

func (s *Source) make(ctx context.Context, o *offer) (*Manifest, error) {
	if err := s.cfg.FS.MkdirAll(s.cfg.Dir, 0o700); err != nil {
		return nil, err
	}
	meta, err := s.cfg.Checkpoint(o.dir)
	if err != nil {
		return nil, err
	}
	m := &Manifest{ID: o.id, Meta: meta}
	if meta.Index == 0 {
		return nil, &hawser.Error{Code: hawser.CodeUnavailable, Op: "checkpoint", Msg: "this node has no state yet"}
	}
	if m.Files, o.infos, err = listFiles(s.cfg.FS, s.cfg.Keys, o.dir); err != nil {
		return nil, err
	}
	o.total.Store(m.Bytes())
	known := s.known(o)
	for i := range m.Files {
		f := &m.Files[i]
		if sum, ok := known(f.Name, o.infos[i]); ok {
			f.Sum = sum
			o.prepared.Add(f.Size)
			continue
		}
		if f.Sum, err = s.hashFile(ctx, o, f); err != nil {
			return nil, fmt.Errorf("hash %s: %w", f.Name, err)
		}
	}
	return m, m.Check()
}

// listFiles returns the files of a checkpoint, sorted by name, without checksums.
func listFiles(on disk.FS, keys *encryption.Keys, dir string) (files []File, infos []os.FileInfo, err error) {
	entries, err := on.ReadDir(dir) // sorted by name
	if err != nil {
		return nil, nil, err
	}
	for _, e := range entries {
		if e.Name() == lockName {
			continue
		}
		info, err := e.Info()
		if err != nil {
			return nil, nil, err
		}
		if err := consensus.CheckFileName(e.Name()); err != nil || !info.Mode().IsRegular() {
			return nil, nil, errors.Join(fmt.Errorf("checkpoint %s contains %q, which cannot be sent", dir, e.Name()), err)
		}
		size, err := keys.Size(on, filepath.Join(dir, e.Name()))
		if err != nil {
			return nil, nil, err
		}
		files, infos = append(files, File{Name: e.Name(), Size: size}), append(infos, info)
	}
	return files, infos, nil
}

// known returns a function that looks up a file's checksum in the source's checkpoints other than
// o. The lookup is possible because an engine table that two checkpoints share is one hard-linked
// file.
func (s *Source) known(o *offer) func(name string, info os.FileInfo) ([sha256.Size]byte, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var others []*offer
	for _, other := range s.offered {
		if other != o && isClosed(other.done) && other.err == nil {
			others = append(others, other)
		}
	}
	return func(name string, info os.FileInfo) ([sha256.Size]byte, bool) {
		for _, other := range others {
			i, found := findFile(other.manifest.Files, name)
			if !found || !strings.HasSuffix(name, ".sst") && !strings.HasSuffix(name, ".blob") {
				continue
			}
			there := other.infos[i]
			if s.cfg.FS.SameFile(there, info) && there.Size() == info.Size() && there.ModTime().Equal(info.ModTime()) {
				return other.manifest.Files[i].Sum, true
			}
		}
		return [sha256.Size]byte{}, false
	}
}

func findFile(files []File, name string) (int, bool) {
	return slices.BinarySearchFunc(files, name, func(f File, name string) int { return strings.Compare(f.Name, name) })
}

// hashFile hashes one file, subject to the hashing rate limit.
func (s *Source) hashFile(ctx context.Context, o *offer, f *File) (sum [sha256.Size]byte, err error) {
	src, err := s.cfg.Keys.Open(s.cfg.FS, filepath.Join(o.dir, f.Name))
	if err != nil {
		return sum, err
	}
	defer func() { _ = src.Close() }()
	h, in := sha256.New(), io.NewSectionReader(src, 0, f.Size)
	for left := f.Size; left > 0; {
		n := min(left, chunkSize)
		if err := s.hash.Wait(ctx, n); err != nil {
			return sum, err
		}
		if _, err := io.CopyN(h, in, n); err != nil {
			return sum, err
		}
		left -= n
		o.prepared.Add(n)
	}
	return [sha256.Size]byte(h.Sum(nil)), nil
}

// Read passes a file of the checkpoint id to send in chunks, from offset to the end, subject to the
// sending rate limit. send must not retain the chunks. Errors match hawser.ErrNotFound for a
// missing checkpoint or file, and hawser.ErrInvalid for an offset outside the file.
func (s *Source) Read(ctx context.Context, id, name string, offset int64, send func([]byte) error) error {
	s.mu.Lock()
	o := s.offered[id]
	s.mu.Unlock()
	if o == nil || !isClosed(o.done) || o.err != nil {
		return &hawser.Error{Code: hawser.CodeNotFound, Op: "read checkpoint", Key: id, Msg: "the checkpoint no longer exists"}
	}
	i, found := findFile(o.manifest.Files, name)
	if !found {
		return &hawser.Error{Code: hawser.CodeNotFound, Op: "read checkpoint", Key: name, Msg: "the checkpoint has no such file"}
	}
	f := o.manifest.Files[i]
	if offset < 0 || offset > f.Size {
		return hawser.Errorf(hawser.CodeInvalid, "read checkpoint", name, "the file has %d bytes, so offset %d is out of range", f.Size, offset)
	}
	src, err := s.cfg.Keys.Open(s.cfg.FS, filepath.Join(o.dir, f.Name))
	if err != nil {
		return &hawser.Error{Code: hawser.CodeNotFound, Op: "read checkpoint", Key: name, Err: err}
	}
	defer func() { _ = src.Close() }()
	buf := make([]byte, min(chunkSize, f.Size-offset))
	for offset < f.Size {
		b := buf[:min(chunkSize, f.Size-offset)]
		if err := s.readChunk(ctx, src, b, offset); err != nil {
			return fmt.Errorf("read %s: %w", name, err)
		}
		if err := send(b); err != nil {
			return err
		}
		offset += int64(len(b))
		s.sent.Add(int64(len(b)))
		s.touch(o)
	}
	return nil
}

// readChunk waits for the sending rate limit, and fills b from src at offset.
func (s *Source) readChunk(ctx context.Context, src io.ReaderAt, b []byte, offset int64) error {
	select {
	case s.reading <- struct{}{}:
		defer func() { <-s.reading }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if err := s.sending.Wait(ctx, int64(len(b))); err != nil {
		return err
	}
	if s.tasks.Context().Err() != nil {
		return errStopping
	}
	_, err := src.ReadAt(b, offset)
	return err
}
