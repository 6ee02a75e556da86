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
)

// Share says how many bytes on the disk are under which key.
type Share struct {
	// Newest are under the newest data key, Older under others, Plain under none.
	Newest, Older, Plain int64
}

// Rest returns the bytes that are still to be renewed.
func (s Share) Rest() int64 { return s.Older + s.Plain }

// renewDir has the files that are about to take the place of others.
const renewDir = "renew"

// Renewal says what [Keys.Renew] does.
type Renewal struct {
	// Files are the folders, within the data directory, whose files are written anew.
	Files []string
	// Passing are those whose files go by themselves. A file may move from here to Files.
	Passing []string
	// Rate bounds how fast it goes.
	Rate *flowcontrol.Throttle
	// Tell gets how far it is, after each file. May be nil.
	Tell func(Share)
}

// Renew writes the node's files anew that are not under the newest data key, while others use
// them, and returns what is left. When nothing is, it forgets the older keys. Each file keeps
// its name and content: a crash leaves the old bytes or the new ones. Call it once at a time.
func (k *Keys) Renew(ctx context.Context, r Renewal) (Share, error) {
	tmp := filepath.Join(k.dir, renewDir)
	if err := errors.Join(k.files.RemoveAll(tmp), k.files.MkdirAll(tmp, 0o700)); err != nil {
		return Share{}, err
	}
	defer func() { _ = k.files.RemoveAll(tmp) }()
	newest := k.newest()
	share, files, err := k.survey(newest, r.Files)
	if err != nil {
		return share, err
	}
	var failed error
	for i, f := range files {
		if r.Tell != nil {
			r.Tell(share)
		}
		err := k.renew(ctx, f.path, filepath.Join(tmp, strconv.Itoa(i)), r.Rate)
		switch {
		case ctx.Err() != nil:
			return share, context.Cause(ctx)
		case err != nil && !errors.Is(err, fs.ErrNotExist):
			failed = errors.Join(failed, fmt.Errorf("encrypt %s anew: %w", f.path, err))
			continue
		}
		share.Newest += f.size
		if f.isPlain {
			share.Plain -= f.size
		} else {
			share.Older -= f.size
		}
	}
	// Files move from the folders that come first to those that follow.
	share, _, err = k.survey(newest, slices.Concat(r.Passing, r.Files))
	if err = errors.Join(failed, err); err == nil && share.Rest() == 0 {
		err = k.forget(newest)
	}
	if r.Tell != nil {
		r.Tell(share)
	}
	return share, err
}

// outdated is a file that is not under the newest key.
type outdated struct {
	path    string
	size    int64
	isPlain bool
}

// survey looks at the headers of all files in folders.
func (k *Keys) survey(newest []byte, folders []string) (share Share, files []outdated, err error) {
	for _, folder := range folders {
		err := disk.Walk(k.files, filepath.Join(k.dir, folder), func(path string, entry fs.DirEntry) error {
			if entry.IsDir() || !Covers(path) {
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
			case h == header{}: // empty
			case bytes.Equal(h.key(), newest):
				share.Newest += info.Size()
			case h.sealed():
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

// renew writes the file at path anew, by way of tmp.
func (k *Keys) renew(ctx context.Context, path, tmp string, rate *flowcontrol.Throttle) error {
	k.open.Lock()
	w := k.open.writers[path]
	k.open.Unlock()
	if w != nil {
		return w.renew(ctx, tmp, rate)
	}
	was, err := k.identify(path)
	if err != nil {
		return err
	}
	from, err := k.Open(k.files, path)
	if err != nil {
		return err
	}
	defer func() { _ = from.Close() }()
	to, err := k.draft(tmp, path, creator(k.files))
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
	now, err := k.identify(path)
	if err != nil || !k.files.SameFile(was, now) {
		return err // it was removed meanwhile, or replaced
	}
	if err := k.files.Rename(tmp, path); err != nil {
		return err
	}
	if err := disk.SyncDir(k.files, filepath.Dir(path)); err != nil {
		return err
	}
	return k.reopen(path)
}

// identify describes the file at path, behind a link too, so that SameFile takes it.
func (k *Keys) identify(path string) (fs.FileInfo, error) {
	f, err := disk.Open(k.files, path)
	if err != nil {
		return nil, err
	}
	info, err := f.Stat()
	return info, errors.Join(err, f.Close())
}

// draft makes a file at tmp that is to take the place of path.
func (k *Keys) draft(tmp, path string, create Creator) (*Writer, error) {
	k.mu.RLock()
	defer k.mu.RUnlock()
	return k.create(tmp, path, create)
}

// reopen has those who read the file at path let the old one go. The caller holds names.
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

// renew gives a file that is being written another key: it copies what there is, then, while
// nobody writes, what has come since.
func (w *Writer) renew(ctx context.Context, tmp string, rate *flowcontrol.Throttle) error {
	if w.table != nil {
		return nil // it is complete soon, and renewed the next time
	}
	to, err := w.keys.draft(tmp, w.path, w.create)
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

// replace has w go on in the file of to.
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
		return err // it was removed meanwhile
	}
	if err := w.keys.files.Rename(tmp, w.path); err != nil {
		return err
	}
	if w.err = disk.SyncDir(w.keys.files, filepath.Dir(w.path)); w.err != nil {
		return w.err // a power cut may bring the old file back, without what would be written now
	}
	w.swap.Lock()
	before := w.raw
	w.raw, w.stream = to.raw, to.stream
	w.swap.Unlock()
	return errors.Join(before.Close(), w.keys.reopen(filepath.Clean(w.path)))
}

// copyTo copies content. Of what ends in zeros, as files do that have space set aside, it
// leaves the last of them out.
func copyTo(ctx context.Context, to *Writer, from io.ReaderAt, rate *flowcontrol.Throttle) error {
	buf := make([]byte, spanSize)
	zeros := make([]byte, spanSize)
	pending := int64(0)
	for at := int64(0); ; {
		n, err := from.ReadAt(buf, at)
		if err != nil && !errors.Is(err, io.EOF) {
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
			return nil //nolint:nilerr // the end is no error
		}
	}
}
