// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backupstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/increment"
	"github.com/hawserdb/hawser/internal/storage/disk"
	"github.com/hawserdb/hawser/internal/storage/encryption"
	"github.com/hawserdb/hawser/internal/storage/engine"
	"github.com/hawserdb/hawser/snapshot"
)

// BrokenChainError reports that an increment is missing or damaged.
type BrokenChainError struct {
	// LastGood is the newest backup file that precedes the missing or damaged increment.
	LastGood File
	Err      error
}

// Error implements error.
func (e *BrokenChainError) Error() string {
	return fmt.Sprintf("%v; the last good backup is %s, of %s", e.Err, e.LastGood.Name, e.LastGood.At.Format(time.RFC3339))
}

// Unwrap returns the error about the missing or damaged increment.
func (e *BrokenChainError) Unwrap() error { return e.Err }

// Chain is the state that results from applying increments to a full archive, in the form of an
// archive. The caller must close it.
type Chain struct {
	*snapshot.Archive
	// Files lists the full archive and the increments that were applied to it.
	Files []File

	dir  string
	file *os.File
}

// OpenChain applies the increments up to last to the newest full archive before last. It writes the
// selected agents to an archive in the temporary directory, and needs about twice their stored size
// there. The first secret, if any, encrypts the temporary files. If the full archive exists but the
// chain is incomplete, the error is a [*BrokenChainError].
func OpenChain(ctx context.Context, p Place, last File, secrets encryption.Secrets, s increment.Selection) (_ *Chain, err error) {
	l, err := ListAll(ctx, p, last.Cluster, time.Time{})
	if err != nil {
		return nil, err
	}
	c := &Chain{}
	if c.dir, err = os.MkdirTemp("", "hawser-chain-"); err != nil {
		return nil, fmt.Errorf("%w; set TMPDIR to a writable directory with space for the data", err)
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, c.Close())
		}
	}()
	if c.file, err = os.OpenFile(filepath.Join(c.dir, "archive"), os.O_RDWR|os.O_CREATE, 0o600); err != nil {
		return nil, err
	}
	r := chainReader{place: p, listing: l, last: last, secrets: secrets}
	if c.Files, err = r.export(ctx, c.dir, s, c.file); err != nil {
		return nil, err
	}
	info, err := c.file.Stat()
	if err != nil {
		return nil, err
	}
	_ = os.RemoveAll(c.dir) // remove the temporary directory while its file is still open; where the system allows this, even a killed process leaves no file behind
	c.Archive, err = Read(c.file, info.Size(), secrets)
	return c, err
}

// Close removes the temporary files.
func (c *Chain) Close() (err error) {
	if c.file != nil {
		err = c.file.Close()
	}
	return errors.Join(err, os.RemoveAll(c.dir))
}

// chainReader reads a backup chain: a full archive and the increments that follow it, up to the
// increment in the field last.
type chainReader struct {
	place   Place
	listing Listing
	last    File
	secrets encryption.Secrets
	// end is the header of the last increment to restore. If that header is damaged, only end.To is
	// set, and only its offset is exact.
	end increment.Header
	// skipped is the error from the newest full archive that was passed over because it could not
	// be opened.
	skipped error
}

// export writes the state at the end of the chain to out, and returns the files that it has read. It
// creates its temporary files in dir.
func (r *chainReader) export(ctx context.Context, dir string, s increment.Selection, out io.Writer) (files []File, err error) {
	base, err := r.findBase(ctx)
	if err != nil {
		return nil, err
	}
	a, done, err := Open(ctx, r.place, base.Name, r.secrets)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, done()) }()
	var opts engine.Options
	if len(r.secrets) > 0 {
		if opts.Keys, err = encryption.Create(disk.OS, dir, r.secrets, false); err != nil {
			return nil, err
		}
	}
	db, err := engine.Open(filepath.Join(dir, "records"), opts)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, db.Discard()) }()
	replay, err := increment.NewReplay(ctx, db, a, s)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", base.Name, err)
	}
	// A location can hold the increments of many chains, and each step searches the list.
	r.listing.Increments = slices.DeleteFunc(r.listing.Increments, func(f File) bool { return f.To <= a.Header().Position.Offset || f.To > r.last.To })
	for files = []File{base}; replay.Header().Position.Offset < r.last.To; {
		next, err := r.applyNext(ctx, replay, files[len(files)-1])
		if err != nil {
			return nil, err
		}
		files = append(files, next)
	}
	return files, Encrypt(out, r.secrets, func(out io.Writer) error { return replay.Export(ctx, out) })
}

// findBase returns the full archive from which the restore starts: the newest one whose state
// precedes that of the last increment to restore.
func (r *chainReader) findBase(ctx context.Context) (_ File, err error) {
	r.end, err = IncrementHeader(ctx, r.place, r.last, r.secrets)
	isDamaged := errors.Is(err, hawser.ErrCorrupt)
	if isDamaged { // continue, to find the last good backup
		r.end.To = snapshot.Position{Offset: r.last.To, Time: r.last.At.Add(leeway).UnixNano()}
	} else if err != nil {
		return File{}, err
	}
	later, earlier := SplitAt(r.listing.Archives, r.last.At)
	for _, f := range slices.Concat(earlier, later) { // also try archives dated after the increment, because a wrong clock may have dated its base archive too late
		h, err := ArchiveHeader(ctx, r.place, f, r.secrets)
		switch {
		case isUnreadable(err):
			r.skipped = cmp.Or(r.skipped, err)
		case err != nil:
			return File{}, err
		case h.Position.Offset > 0 && increment.IsOrdered(h.Position, r.end.To) && (isDamaged || h.Generation == r.end.Generation):
			return f, nil
		}
	}
	return File{}, errors.Join(r.skipped, corrupt("%s contains no full archive that %s continues", r.place, r.last.Name))
}

// applyNext applies the increment that continues the file previous, and returns that increment. If
// increments overlap, it prefers the one that ends last.
func (r *chainReader) applyNext(ctx context.Context, replay *increment.Replay, previous File) (File, error) {
	state := replay.Header()
	candidates := slices.DeleteFunc(slices.Clone(r.listing.Increments), func(f File) bool {
		return f.From > state.Position.Offset || f.To <= state.Position.Offset
	})
	slices.SortStableFunc(candidates, func(a, b File) int { return cmp.Or(cmp.Compare(b.To, a.To), cmp.Compare(b.Rewrites, a.Rewrites)) })
	var fault error
	for _, f := range candidates {
		isStarted := false
		err := withIncrement(ctx, r.place, f, r.secrets, func(in *increment.Reader) error {
			if isStarted = in.Header().Follows(state) && in.Header().To.Time <= r.end.To.Time; !isStarted {
				return nil // the increment belongs to a copy of the data directory that has diverged
			}
			return replay.Apply(ctx, in)
		})
		switch {
		case err == nil && isStarted:
			return f, nil
		case err != nil && !errors.Is(err, hawser.ErrCorrupt):
			return f, err
		case isStarted:
			return f, &BrokenChainError{LastGood: previous, Err: err}
		}
		fault = cmp.Or(fault, err)
	}
	if fault == nil {
		next := r.last
		for _, f := range r.listing.Increments {
			if f.From > state.Position.Offset && f.From < next.From {
				next = f
			}
		}
		fault = corrupt("a file is missing between %s and %s: no increment covers the offsets %d-%d", previous.Name, next.Name, state.Position.Offset, next.From)
	}
	return File{}, &BrokenChainError{LastGood: previous, Err: errors.Join(r.skipped, fault)}
}
