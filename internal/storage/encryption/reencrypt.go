// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package encryption

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/hawserdb/hawser/internal/flowcontrol"
	"github.com/hawserdb/hawser/internal/storage/disk"
	"github.com/hawserdb/hawser/internal/storage/iofault"
)

// KeyUsage counts the bytes on disk by the key that encrypts them.
type KeyUsage struct {
	// Newest counts bytes encrypted with the newest data key, Older those encrypted with earlier
	// keys, and Plain unencrypted bytes.
	Newest, Older, Plain int64
}

// Remaining returns the number of bytes that still need re-encryption.
func (s KeyUsage) Remaining() int64 { return s.Older + s.Plain }

// renewDir holds re-encrypted files until they replace the originals.
const renewDir = "renew"

// Renewal configures [Keys.Renew].
type Renewal struct {
	// Files lists the directories whose files are re-encrypted, relative to the data directory.
	Files []string
	// Transient lists directories of short-lived files, which are counted but not rewritten. A file
	// may move from one of these to a directory in Files.
	Transient []string
	// Rate limits the bytes copied per second.
	Rate *flowcontrol.Throttle
	// OnProgress receives the progress after each file. It may be nil.
	OnProgress func(KeyUsage)
}

// Renew re-encrypts every file that does not use the newest data key, while the files remain in
// use, and returns the resulting byte counts. If no such file remains, it drops the older keys.
// Each file keeps its name and plaintext, and a crash leaves either the old or the new file. Calls
// must not run concurrently.
func (k *Keys) Renew(ctx context.Context, r Renewal) (KeyUsage, error) {
	tmp := filepath.Join(k.dir, renewDir)
	if err := errors.Join(k.files.RemoveAll(tmp), k.files.MkdirAll(tmp, 0o700)); err != nil {
		return KeyUsage{}, err
	}
	defer func() { _ = k.files.RemoveAll(tmp) }()
	newest := k.newest()
	share, files, err := k.scan(newest, r.Files)
	if err != nil {
		return share, err
	}
	var failed error
	for i, f := range files {
		if r.OnProgress != nil {
			r.OnProgress(share)
		}
		err := k.renew(ctx, f.path, filepath.Join(tmp, strconv.Itoa(i)), r.Rate)
		switch {
		case ctx.Err() != nil:
			return share, context.Cause(ctx)
		case err != nil && !errors.Is(err, fs.ErrNotExist):
			failed = errors.Join(failed, fmt.Errorf("re-encrypt %s: %w", f.path, err))
			continue
		}
		share.Newest += f.size
		if f.isPlain {
			share.Plain -= f.size
		} else {
			share.Older -= f.size
		}
	}
	// Scan the directories in r.Transient before those in r.Files, so that the scan does not miss a
	// file that moves from the former to the latter meanwhile.
	share, _, err = k.scan(newest, slices.Concat(r.Transient, r.Files))
	if err = errors.Join(failed, err); err == nil && share.Remaining() == 0 {
		err = k.dropOldKeys(newest)
	}
	if r.OnProgress != nil {
		r.OnProgress(share)
	}
	return share, err
}

// outdated is a file that is not encrypted with the newest key.
type outdated struct {
	path    string
	size    int64
	isPlain bool
}

// scan reads the header of every file in folders. It returns how many bytes are encrypted with the
// newest key, with older keys and with none, and lists the files that are not encrypted with the
// newest key.
func (k *Keys) scan(newest []byte, folders []string) (share KeyUsage, files []outdated, err error) {
	for _, folder := range folders {
		err := disk.Walk(k.files, filepath.Join(k.dir, folder), func(path string, entry fs.DirEntry) error {
			if entry.IsDir() || !Covers(path) || !disk.IsEngineFile(entry.Name()) && !disk.IsLogSegment(entry.Name()) {
				return nil
			}
			f, err := disk.Open(k.files, path)
			if err != nil {
				return ignoreMissing(err)
			}
			defer func() { _ = f.Close() }()
			info, err := f.Stat()
			if err != nil {
				return err
			}
			h, err := readHeader(f)
			switch {
			case err != nil:
				return err
			case h == header{}: // an empty file needs no re-encryption
			case bytes.Equal(h.key(), newest):
				share.Newest += info.Size()
			case h.isEncrypted():
				share.Older += info.Size()
				files = append(files, outdated{path, info.Size(), false})
			default:
				share.Plain += info.Size()
				files = append(files, outdated{path, info.Size(), true})
			}
			return nil
		})
		if err != nil {
			return share, files, err
		}
	}
	return share, files, nil
}

func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// renew re-encrypts the file at path, using tmp as the temporary file.
func (k *Keys) renew(ctx context.Context, path, tmp string, rate *flowcontrol.Throttle) error {
	k.open.Lock()
	w := k.open.writers[path]
	k.open.Unlock()
	if w != nil {
		return w.renew(ctx, tmp, rate)
	}
	was, err := k.statFile(path)
	if err != nil {
		return err
	}
	from, err := k.Open(k.files, path)
	if err != nil {
		return err
	}
	defer func() { _ = from.Close() }()
	to, err := k.createReplacement(tmp, path, creator(k.files))
	if err != nil {
		return err
	}
	err = copyTo(ctx, to, from, rate)
	if err == nil {
		err = to.Sync()
	}
	if err := errors.Join(err, to.Close()); err != nil {
		return err
	}
	k.names.Lock()
	defer k.names.Unlock()
	now, err := k.statFile(path)
	if err != nil || !k.files.SameFile(was, now) {
		return err // the file was removed or replaced concurrently
	}
	if err := k.files.Rename(tmp, path); err != nil {
		return err
	}
	if err := disk.SyncDir(k.files, filepath.Dir(path)); err != nil {
		return err
	}
	return k.reopen(path)
}

// statFile returns file information that SameFile accepts. It follows symbolic links.
func (k *Keys) statFile(path string) (fs.FileInfo, error) {
	f, err := disk.Open(k.files, path)
	if err != nil {
		return nil, err
	}
	info, err := f.Stat()
	return info, errors.Join(err, f.Close())
}

// createReplacement creates a file at tmp that will replace path.
func (k *Keys) createReplacement(tmp, path string, create Creator) (*Writer, error) {
	k.mu.RLock()
	defer k.mu.RUnlock()
	return k.create(tmp, path, create)
}

// reopen switches all readers of path to the new file. The caller must hold k.names.
func (k *Keys) reopen(path string) error {
	k.open.Lock()
	var files []*File
	for f := range k.open.files[path] {
		files = append(files, f)
	}
	k.open.Unlock()
	var errs []error
	for _, f := range files {
		errs = append(errs, f.reopen())
	}
	return errors.Join(errs...)
}

// renew re-encrypts a file that is still being written. It copies the existing data, then blocks
// writes while it copies the remainder.
func (w *Writer) renew(ctx context.Context, tmp string, rate *flowcontrol.Throttle) error {
	if w.table != nil {
		return nil // the table will be complete soon, and the next pass re-encrypts it
	}
	to, err := w.keys.createReplacement(tmp, w.path, w.create)
	if err != nil {
		return err
	}
	err = copyTo(ctx, to, io.NewSectionReader(w, 0, w.Size()), rate)
	if err == nil {
		err = to.Sync()
	}
	if err == nil {
		err = w.replace(to, tmp)
	}
	if w.Raw() != to.raw {
		err = errors.Join(err, to.Close())
	}
	return err
}

// replace copies w's remaining data to the replacement writer, renames tmp over w's file, and makes
// w continue in the new file.
func (w *Writer) replace(to *Writer, tmp string) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.isClosed || w.err != nil {
		return nil
	}
	if _, err := io.Copy(to, io.NewSectionReader(w, to.at, w.at-to.at)); err != nil {
		return err
	}
	if err := to.Sync(); err != nil {
		return err
	}
	w.keys.names.Lock()
	defer w.keys.names.Unlock()
	if _, err := w.keys.files.Lstat(w.path); err != nil {
		return err // the file was removed concurrently
	}
	if err := w.keys.files.Rename(tmp, w.path); err != nil {
		return err
	}
	if w.err = disk.SyncDir(w.keys.files, filepath.Dir(w.path)); w.err != nil {
		return w.err // fail the writer, because a power failure could bring back the old file without later writes
	}
	w.swap.Lock()
	before := w.raw
	w.raw, w.stream = to.raw, to.stream
	w.swap.Unlock()
	return errors.Join(before.Close(), w.keys.reopen(filepath.Clean(w.path)))
}

// copyTo copies the plaintext of from. For streams it omits trailing chunks of zeros, which
// preallocated files have.
func copyTo(ctx context.Context, to *Writer, from io.ReaderAt, rate *flowcontrol.Throttle) error {
	buf := make([]byte, spanSize)
	zeros := make([]byte, spanSize)
	pending := int64(0)
	for at := int64(0); ; {
		n, err := from.ReadAt(buf, at)
		if err != nil && !iofault.IsEnd(err) {
			return err
		}
		isEnd := err != nil
		if err := rate.Wait(ctx, int64(n)); err != nil {
			return err
		}
		at += int64(n)
		if to.stream != nil && bytes.Equal(buf[:n], zeros[:n]) {
			pending += int64(n)
			n = 0
		}
		if n > 0 {
			for ; pending > 0; pending -= min(pending, spanSize) {
				if _, err := to.Write(zeros[:min(pending, spanSize)]); err != nil {
					return err
				}
			}
			if _, err := to.Write(buf[:n]); err != nil {
				return err
			}
		}
		if isEnd {
			return nil //nolint:nilerr // the error is only the end of the file, which completes the copy
		}
	}
}
