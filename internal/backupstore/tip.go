// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backupstore

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"slices"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/storage/encryption"
	"github.com/hawserdb/hawser/snapshot"
)

const (
	// LongChain is the number of increments after which a new full archive is due.
	LongChain = 1500
	// MaxChain is the number of increments after which no further increment is written until a new
	// full archive is complete.
	MaxChain = 3000
)

// Tip describes the end of a cluster's newest backup chain, which is a full archive and the
// increments that follow it.
type Tip struct {
	// Base is the full archive, and Last is the newest file that continues it, or Base itself. Both are
	// zero if there is no archive. Length is the number of increments.
	Base, Last File
	Length     int
	// Position is the change log position at which the next increment starts. It is zero if no
	// increment can follow. Unreadable is the error from opening the full archive Base, or nil.
	Position   snapshot.Position
	Unreadable error

	header snapshot.Header // the header of the full archive Base
	key    string          // the ID of the key that encrypts Base
}

// HasKey reports whether the full archive is encrypted as [Write] would encrypt it with secrets.
func (t Tip) HasKey(secrets encryption.Secrets) bool { return t.key == secrets.WriteKey() }

// Secrets returns secrets in the order for writing the next increment. An increment uses the key of
// its archive if secrets has that key, so that one key restores the whole chain.
func (t Tip) Secrets(secrets encryption.Secrets) encryption.Secrets { return secrets.Prefer(t.key) }

// Header returns the header of the full archive, which is zero if the archive cannot be read.
func (t Tip) Header() snapshot.Header { return t.header }

// ListFrom returns the date of the oldest file that can belong to the backup chain that ends at t.
// A listing may omit older files.
func (t Tip) ListFrom() time.Time {
	if t.Base.Name == "" {
		return time.Time{}
	}
	return t.Base.At.Add(-leeway)
}

// FindTip returns the end of the chain that begins with the newest archive in l. It ignores files
// dated after now. The chain ends before a missing increment, so the next increment closes the gap.
// It also ends before a last increment that is unreadable or has another key than [Tip.Secrets] selects.
// Increments with the old key are written while the first archive with a new key is in progress.
// FindTip opens no file and calls no function if the result equals known, which may be zero.
func FindTip(ctx context.Context, p Place, l Listing, now time.Time, known Tip, secrets func(context.Context) (encryption.Secrets, error)) (Tip, error) {
	_, archives := SplitAt(l.Archives, now)
	if len(archives) == 0 {
		return Tip{}, nil
	}
	t := Tip{Base: archives[0], header: known.header, key: known.key}
	if t.Base != known.Base || known.Unreadable != nil {
		keys, err := secrets(ctx)
		if err != nil {
			return known, err
		}
		if t.header, t.key, err = readHeader(ctx, p, t.Base, keys); isUnreadable(err) {
			return Tip{Base: t.Base, Last: t.Base, Unreadable: err}, nil
		} else if err != nil {
			return known, err
		}
	}
	t.Last, t.Position = t.Base, t.header.Position
	_, increments := SplitAt(l.Increments, now)
	increments = slices.DeleteFunc(slices.Clone(increments), func(f File) bool { return f.At.Before(t.ListFrom()) })
	for chain := Link(t.Position.Offset, increments); len(chain) > 0; chain = Link(t.Position.Offset, increments) {
		f := chain[len(chain)-1]
		if f == known.Last && t.Base == known.Base {
			t.Last, t.Length, t.Position = f, len(chain), known.Position
			break
		}
		keys, err := secrets(ctx)
		if err != nil {
			return known, err
		}
		h, err := IncrementHeader(ctx, p, f, t.Secrets(keys)[:min(len(keys), 1)])
		if err != nil && !isUnreadable(err) {
			return known, err
		}
		if err == nil && h.Generation == t.header.Generation && h.To.Time >= t.Position.Time {
			t.Last, t.Length, t.Position = f, len(chain), h.To
			break
		}
		increments = slices.DeleteFunc(increments, func(other File) bool { return other == f }) // another increment may have replaced f
	}
	return t, nil
}

// Link returns the unbroken sequence of increments that starts at the given change log offset,
// oldest first. It relies only on their file names. It returns no increments for offset 0.
func Link(offset uint64, increments []File) (chain []File) {
	byStart := slices.SortedFunc(slices.Values(increments), func(a, b File) int { return cmp.Compare(a.From, b.From) })
	for offset > 0 {
		best := File{To: offset}
		for ; len(byStart) > 0 && byStart[0].From <= offset; byStart = byStart[1:] {
			if f := byStart[0]; f.To > best.To || f.To == best.To && best.Name != "" && f.Rewrites > best.Rewrites {
				best = f
			}
		}
		if best.Name == "" {
			break
		}
		chain, offset = append(chain, best), best.To
	}
	return chain
}

// ArchiveHeader returns the header of a full archive.
func ArchiveHeader(ctx context.Context, p Place, f File, secrets encryption.Secrets) (snapshot.Header, error) {
	h, _, err := readHeader(ctx, p, f, secrets)
	return h, err
}

// readHeader returns the header of a full archive, and the ID of the key that encrypts it.
func readHeader(ctx context.Context, p Place, f File, secrets encryption.Secrets) (_ snapshot.Header, key string, err error) {
	in, err := p.Open(ctx, f.Name)
	if err != nil {
		return snapshot.Header{}, "", err
	}
	defer func() { err = errors.Join(err, in.Close()) }()
	content, length, key, err := encryption.OpenArchive(in, in.Size(), secrets)
	var a *snapshot.Archive
	if err == nil {
		a, err = snapshot.Open(content, length)
	}
	if err != nil {
		return snapshot.Header{}, "", inFile(f, err)
	}
	return a.Header(), key, nil
}

// isUnreadable reports whether err shows that a file is damaged, has a newer format, needs another key,
// or belongs to another user. A retry cannot succeed in these cases.
func isUnreadable(err error) bool {
	return errors.Is(err, hawser.ErrCorrupt) || errors.Is(err, hawser.ErrUnimplemented) || errors.Is(err, encryption.ErrLocked) ||
		errors.Is(err, fs.ErrPermission)
}

func corrupt(format string, args ...any) error {
	return hawser.Errorf(hawser.CodeCorrupt, "backup", "", format, args...)
}
