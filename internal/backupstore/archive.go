// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backupstore

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/hawserdb/hawser/internal/storage/encryption"
	"github.com/hawserdb/hawser/snapshot"
)

// Write creates an archive in p with the contents that fill writes, encrypted with the first secret
// if there is one. On error it discards the partial file.
func Write(ctx context.Context, p Place, name string, secrets encryption.Secrets, fill func(io.Writer) error) error {
	if _, ok := NewFile(name, 0); !ok {
		return fmt.Errorf("%q is not a valid archive name", name)
	}
	up, err := p.Create(ctx, name)
	if err != nil {
		return err
	}
	if err := Encrypt(up, secrets, fill); err != nil {
		return errors.Join(err, up.Discard())
	}
	return up.Commit()
}

// Encrypt calls fill to write an archive to up, encrypted with the first secret if there is one.
func Encrypt(up io.Writer, secrets encryption.Secrets, fill func(io.Writer) error) error {
	if len(secrets) == 0 {
		return fill(up)
	}
	sealed, err := encryption.NewArchive(&sequentialWriter{out: up}, secrets[0])
	if err != nil {
		return err
	}
	if err := fill(sealed); err != nil {
		return err
	}
	return sealed.Close()
}

// sequentialWriter adapts an io.Writer to io.WriterAt for consecutive offsets.
type sequentialWriter struct {
	out io.Writer
	at  int64
}

// WriteAt implements io.WriterAt.
func (s *sequentialWriter) WriteAt(p []byte, off int64) (int, error) {
	if off != s.at {
		return 0, fmt.Errorf("non-sequential write to an archive at offset %d, expected %d", off, s.at)
	}
	n, err := s.out.Write(p)
	s.at += int64(n)
	return n, err
}

// Open opens an archive, decrypting it if necessary. The returned function closes it.
func Open(ctx context.Context, p Place, name string, secrets encryption.Secrets) (*snapshot.Archive, func() error, error) {
	f, err := p.Open(ctx, name)
	if err != nil {
		return nil, nil, err
	}
	a, err := Read(f, f.Size(), secrets)
	if err != nil {
		return nil, nil, errors.Join(fmt.Errorf("%s: %w", name, err), f.Close())
	}
	return a, f.Close, nil
}

// Read opens an archive of size bytes, decrypting it if necessary.
func Read(in io.ReaderAt, size int64, secrets encryption.Secrets) (*snapshot.Archive, error) {
	content, length, _, err := encryption.OpenArchive(in, size, secrets)
	if err != nil {
		return nil, err
	}
	return snapshot.Open(content, length)
}

// Verify reads a whole archive and rebuilds its versions. It calls pause as described for
// [Purge.Pause].
func Verify(ctx context.Context, a *snapshot.Archive, pause func(context.Context, int64) error) error {
	report, err := a.Verify(ctx, pausing(ctx, pause))
	if err != nil {
		return err
	}
	return report.Err()
}

// pausing returns a progress function for a verification that calls pause.
func pausing(ctx context.Context, pause func(context.Context, int64) error) func(done, total int64) {
	before := int64(0)
	return func(done, _ int64) {
		_ = pause(ctx, done-before) // the verification checks ctx itself
		before = done
	}
}

// HasKey reports whether an archive is encrypted with the key that [Write] would use for these
// secrets.
func HasKey(f Content, secrets encryption.Secrets) (bool, error) {
	_, _, key, err := encryption.OpenArchive(f, f.Size(), secrets)
	if errors.Is(err, encryption.ErrLocked) {
		return false, nil
	}
	return err == nil && (len(secrets) == 0 || key == secrets[0].ID()), err
}
