// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backupstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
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
// archive. Reading it reads the full archive. The caller must close it.
type Chain struct {
	*snapshot.Archive
	// Files lists the full archive and the increments that were applied to it.
	Files []File

	closeBase func() error
	// patch is a temporary file that describes the state as changes to the full archive. Its name is
	// already removed if isUnlinked is set.
	patch      *os.File
	isUnlinked bool
}

// OpenChain applies the increments up to last to the newest full archive before last, and opens the
// selected agents of the result. It needs temporary space in proportion to the increments, and checks that
// space first. The first secret, if any, encrypts the temporary files. The chain reads from p until it is
// closed, and ctx applies to those reads too. If the full archive exists but an increment is missing or
// damaged, the error is a [*BrokenChainError].
func OpenChain(ctx context.Context, p Place, last File, secrets encryption.Secrets, s increment.Selection) (*Chain, error) {
	l, err := ListAll(ctx, p, last.Cluster, time.Time{})
	if err != nil {
		return nil, err
	}
	r, c := chainReader{place: p, listing: l, last: last, secrets: secrets}, &Chain{}
	if err := r.open(ctx, c, s); err != nil {
		return nil, errors.Join(explainFull(err), c.Close())
	}
	return c, nil
}

// Close closes the full archive and removes the temporary file.
func (c *Chain) Close() (err error) {
	if c.closeBase != nil {
		err = c.closeBase()
	}
	if c.patch == nil {
		return err
	}
	if err = errors.Join(err, c.patch.Close()); c.isUnlinked {
		return err
	}
	return errors.Join(err, os.Remove(c.patch.Name()))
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
	// damaged and locked are the errors from the newest full archives that were passed over. An archive is
	// locked if it needs another key, a newer program or other permissions.
	damaged, locked error
}

// open sets the fields of c. The caller must close c, also after an error.
func (r *chainReader) open(ctx context.Context, c *Chain, s increment.Selection) error {
	base, err := r.findBase(ctx)
	if err != nil {
		return err
	}
	var full *snapshot.Archive
	if full, c.closeBase, err = Open(ctx, r.place, base.Name, r.secrets); err != nil {
		return err
	}
	// A location can hold the increments of many chains, and each step searches the list.
	start := full.Header().Position.Offset
	r.listing.Increments = slices.DeleteFunc(r.listing.Increments, func(f File) bool { return f.To <= start || f.To > r.last.To })
	removeAbandonedStores()
	if err := r.checkSpace(ctx, start, s); err != nil {
		return err
	}
	if c.patch, err = os.CreateTemp("", tempPattern); err != nil {
		return fmt.Errorf("%w; set TMPDIR to a writable directory", err)
	}
	c.isUnlinked = os.Remove(c.patch.Name()) == nil // where the system can remove an open file, even a killed process does not leave it behind
	var result *snapshot.PatchWriter
	if err := withStore(r.secrets, func(db *engine.DB) error {
		replay := increment.NewReplay(db, full, s)
		for c.Files = []File{base}; replay.Header().Position.Offset < r.last.To; {
			next, err := r.applyNext(ctx, replay, c.Files[len(c.Files)-1])
			if err != nil {
				return err
			}
			c.Files = append(c.Files, next)
		}
		return Encrypt(c.patch, r.secrets, func(out io.Writer) (err error) {
			if result, err = replay.Export(ctx, out); err != nil {
				return fmt.Errorf("merge %s with its increments: %w", base.Name, err)
			}
			return nil
		})
	}); err != nil {
		return err
	}
	var patch io.ReaderAt = c.patch
	if len(r.secrets) > 0 {
		info, err := c.patch.Stat()
		if err != nil {
			return err
		}
		if patch, _, _, err = encryption.OpenArchive(c.patch, info.Size(), r.secrets); err != nil {
			return err
		}
	}
	c.Archive, err = result.Open(patch)
	return err
}

// tempPattern begins the names of the temporary files.
const tempPattern = "hawser-chain-"

// storeMemory is the size of the temporary store's cache, and of each of its memtables.
const storeMemory = 16 << 20

// withStore calls use with an empty store in a temporary directory, which it then removes.
func withStore(secrets encryption.Secrets, use func(*engine.DB) error) (err error) {
	dir, remove, err := makeStoreDir()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, remove()) }()
	opts := engine.Options{CacheBytes: storeMemory, MemTableBytes: storeMemory}
	if len(secrets) > 0 {
		if opts.Keys, err = encryption.Create(disk.OS, dir, secrets, false); err != nil {
			return err
		}
	}
	db, err := engine.Open(filepath.Join(dir, storeName), opts)
	if err != nil {
		return err
	}
	return errors.Join(use(db), db.Discard())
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
	r.place = listedPlace{r.place}
	later, earlier := SplitAt(r.listing.Archives, r.last.At)
	for _, f := range slices.Concat(earlier, later) { // also try archives dated after the increment, because a wrong clock may have dated its base archive too late
		h, err := ArchiveHeader(ctx, r.place, f, r.secrets)
		switch {
		case errors.Is(err, hawser.ErrCorrupt):
			r.damaged = cmp.Or(r.damaged, err)
		case isLocked(err):
			r.locked = cmp.Or(r.locked, err)
		case err != nil:
			return File{}, err
		case h.Position.Offset > 0 && increment.IsOrdered(h.Position, r.end.To) && (isDamaged || h.Generation == r.end.Generation):
			return f, nil
		}
	}
	if r.locked != nil {
		return File{}, r.locked
	}
	return File{}, errors.Join(r.damaged, corrupt("%s contains no full archive that %s continues", r.place, r.last.Name))
}

// isLocked reports whether err means that a file needs another key, a newer program or other permissions.
// A connection that a firewall denies also matches fs.ErrPermission, but is not a *fs.PathError.
func isLocked(err error) bool {
	inPath, ok := errors.AsType[*fs.PathError](err)
	return errors.Is(err, encryption.ErrLocked) || errors.Is(err, hawser.ErrUnimplemented) || ok && errors.Is(inPath, fs.ErrPermission)
}

// candidates returns the increments whose names cover the changes after offset. The one that ends last is
// first.
func (r *chainReader) candidates(offset uint64) (files []File) {
	for _, f := range r.listing.Increments {
		if f.From <= offset && offset < f.To {
			files = append(files, f)
		}
	}
	slices.SortStableFunc(files, func(a, b File) int { return cmp.Or(cmp.Compare(b.To, a.To), cmp.Compare(b.Rewrites, a.Rewrites)) })
	return files
}

// applyNext applies the increment that continues the file previous, and returns that increment. If
// increments overlap, it prefers the one that ends last.
func (r *chainReader) applyNext(ctx context.Context, replay *increment.Replay, previous File) (File, error) {
	state := replay.Header()
	var fault error
	for _, f := range r.candidates(state.Position.Offset) {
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
	if fault == nil && r.locked != nil { // the increments before a newer archive may have expired
		return File{}, r.locked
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
	return File{}, &BrokenChainError{LastGood: previous, Err: errors.Join(r.damaged, fault)}
}
