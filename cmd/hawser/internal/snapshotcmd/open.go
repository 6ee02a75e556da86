// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/backupstore/s3"
	"github.com/hawserdb/hawser/internal/storage/encryption"
	"github.com/hawserdb/hawser/internal/storage/iofault"
	"github.com/hawserdb/hawser/snapshot"
)

const (
	// stdio is the file name that means stdin or stdout.
	stdio = "-"
	// gzipMagic begins every gzip file.
	gzipMagic = "\x1f\x8b"
)

// OpenArchive opens a plain or encrypted archive in a file or bucket, without making a copy. The returned
// function closes it.
func OpenArchive(ctx context.Context, path string, secrets encryption.Secrets) (*snapshot.Archive, func(), error) {
	if path == stdio {
		return nil, nil, errors.New("this command cannot use stdin: write the archive to a file, and specify that file")
	}
	f, err := openStored(ctx, path)
	if err != nil {
		return nil, nil, err
	}
	if isGzip(f) {
		return nil, nil, errors.Join(fmt.Errorf("%s: this command cannot use a gzip file: decompress it with gunzip first", sourceName(path)), f.Close())
	}
	o, err := readArchive(f, path, secrets)
	return o.Archive, o.close, err
}

// openSingle opens an archive that is not part of a backup location. It copies stdin, a pipe or a gzip file
// to a temporary file.
func (r backupReader) openSingle(path string) (opened, error) {
	if path == stdio {
		if cmdutil.IsTerminal(r.env.Stdin) {
			return opened{}, cmdutil.UsageError("- reads the archive from stdin, but stdin is a terminal: use a pipe, or specify a file")
		}
		return r.openStream(copyFrom(r.env.Stdin), path)
	}
	if info, err := os.Stat(path); err == nil && info.Mode()&os.ModeNamedPipe != 0 {
		return r.openStream(copyFromPipe(path), path)
	}
	f, err := openStored(r.c.Context, path)
	if err != nil {
		return opened{}, err
	}
	if !isGzip(f) {
		return readArchive(f, path, r.query.Secrets)
	}
	defer func() { _ = f.Close() }()
	return r.openStream(copyFrom(io.NewSectionReader(f, 0, f.Size())), path)
}

// copyFrom returns a function that copies in to a writer.
func copyFrom(in io.Reader) func(io.Writer) error {
	return func(out io.Writer) error {
		_, err := io.Copy(out, in)
		return err
	}
}

// copyFromPipe is like copyFrom for a named pipe. Opening the pipe blocks until it has a writer.
func copyFromPipe(path string) func(io.Writer) error {
	return func(out io.Writer) error {
		in, err := os.Open(path)
		if err != nil {
			return err
		}
		defer func() { _ = in.Close() }()
		return copyFrom(in)(out)
	}
}

// openStream opens a temporary copy of the archive that write writes.
func (r backupReader) openStream(write func(io.Writer) error, path string) (opened, error) {
	// A blocked read of stdin or open of a pipe cannot be interrupted, so this goroutine cannot be
	// joined. It ends when that call returns.
	pipe, feed := io.Pipe()
	go func() { _ = feed.CloseWithError(write(feed)) }()
	defer func() { _ = pipe.Close() }()
	defer context.AfterFunc(r.c.Context, func() { _ = pipe.Close() })()

	f, err := copyArchive(pipe, r.query.Secrets)
	switch {
	case err == nil:
		return readArchive(f, path, r.query.Secrets)
	case r.c.Err() != nil:
		return opened{}, r.c.Err()
	case err == io.ErrUnexpectedEOF: //nolint:errorlint // a wrapped error comes from a failed read, not from package gzip
		return opened{}, fmt.Errorf("%s: the gzip data is truncated; copy the archive again", sourceName(path))
	case errors.Is(err, gzip.ErrHeader):
		return opened{}, cmdutil.WithHint(fmt.Errorf("%s: %w", sourceName(path), err),
			`if the file is padded, as by a tape or dd, pipe it through "gunzip -c", and specify - as the archive`)
	}
	return opened{}, fmt.Errorf("%s: %w", sourceName(path), err)
}

// copyArchive copies an archive to a temporary file. It removes gzip compression, but not encryption.
func copyArchive(stream io.Reader, secrets encryption.Secrets) (*spool, error) {
	in := bufio.NewReader(stream)
	if head, _ := in.Peek(len(gzipMagic)); string(head) == gzipMagic { // the next Peek reports a failed read
		unzipped, err := gzip.NewReader(in)
		if err != nil {
			return nil, err
		}
		in = bufio.NewReader(unzipped)
	}
	head, err := in.Peek(in.Size())
	if err != nil && !iofault.IsEnd(err) {
		return nil, err
	}
	if err := checkHead(head, secrets); err != nil {
		return nil, err
	}
	return newSpool(in, hostSpace)
}

// checkHead returns an error if the first bytes of a stream show that its copy could not be opened.
func checkHead(head []byte, secrets encryption.Secrets) error {
	_, _, key, err := encryption.OpenArchive(bytes.NewReader(head), int64(len(head)), secrets)
	switch {
	case len(head) == 0:
		return errors.New("the input is empty; check whether the command that writes the archive has failed")
	case errors.Is(err, encryption.ErrLocked):
		return err
	case key == "" && !snapshot.HasSignature(head):
		return cmdutil.WithHint(errors.New("not a Hawser archive: the input does not begin with the archive signature"),
			"unpack formats other than gzip first; run kubectl exec, docker exec and ssh without -t, because a terminal alters the bytes")
	}
	return nil
}

func isGzip(f io.ReaderAt) bool {
	head := make([]byte, len(gzipMagic))
	n, _ := f.ReadAt(head, 0) // the archive's reader reports a failed read
	return string(head[:n]) == gzipMagic
}

// storedFile is a regular file with its size.
type storedFile struct {
	*os.File
	size int64
}

// Size implements [backupstore.Content].
func (f storedFile) Size() int64 { return f.size }

// openStored opens a regular file, or an object in a bucket.
func openStored(ctx context.Context, path string) (backupstore.Content, error) {
	if strings.HasPrefix(path, s3.Scheme) {
		bucket, name, err := parseBucketAddress(path)
		if err != nil {
			return nil, err
		}
		return bucket.Open(ctx, name)
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	info, err := f.Stat()
	if err == nil && !info.Mode().IsRegular() {
		err = fmt.Errorf("%s is not a regular file", path)
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return storedFile{f, info.Size()}, nil
}

// readArchive opens the archive in f. It closes f after an error.
func readArchive(f backupstore.Content, path string, secrets encryption.Secrets) (opened, error) {
	a, err := backupstore.Read(f, f.Size(), secrets)
	if err != nil {
		return opened{}, errors.Join(fmt.Errorf("%s: %w", sourceName(path), err), f.Close())
	}
	return opened{Archive: a, content: f, close: func() { _ = f.Close() }}, nil
}

// sourceName returns the name of an archive for errors. It omits the parameters of a bucket.
func sourceName(path string) string {
	if path == stdio {
		return "stdin"
	}
	if strings.HasPrefix(path, s3.Scheme) {
		path, _, _ = strings.Cut(path, "?")
	}
	return path
}
