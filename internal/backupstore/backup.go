// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backupstore

import (
	"context"
	"errors"
	"time"

	"github.com/hawserdb/hawser/internal/storage/encryption"
	"github.com/hawserdb/hawser/internal/storage/iofault"
	"github.com/hawserdb/hawser/snapshot"
)

// Backup is an archive or an increment with its header.
type Backup struct {
	File
	// Header describes the state that the file restores. It is zero if Unreadable is set.
	Header snapshot.Header
	// Unreadable is set if the file is damaged, has a newer format, needs another key, or belongs to
	// another user.
	Unreadable error
}

// Describe reads the header of f. It returns an error only if a retry may succeed, as after a network
// fault. Callers must not choose another file because of such an error.
func Describe(ctx context.Context, p Place, f File, secrets encryption.Secrets) (Backup, error) {
	h, err := headerOf(ctx, p, f, secrets)
	if isUnreadable(err) {
		return Backup{File: f, Unreadable: err}, nil
	}
	return Backup{File: f, Header: h}, err
}

func headerOf(ctx context.Context, p Place, f File, secrets encryption.Secrets) (snapshot.Header, error) {
	if !f.IsIncrement() {
		return ArchiveHeader(ctx, p, f, secrets)
	}
	h, err := IncrementHeader(ctx, p, f, secrets)
	return h.Archive(), err
}

// Time returns the time of the state that b restores, or the date in its name if b is unreadable.
func (b Backup) Time() time.Time {
	if b.Unreadable != nil {
		return b.At
	}
	return b.Header.StateTime()
}

// IsEmpty reports whether b comes from a cluster that had never stored any data.
func (b Backup) IsEmpty() bool { return b.Unreadable == nil && b.Header.Revision == 0 }

// lastChange returns the time of the last change that b contains, or the date of b if that is unknown.
func (b Backup) lastChange() time.Time {
	if b.Header.Position.Offset == 0 {
		return b.At
	}
	return time.Unix(0, b.Header.Position.Time)
}

// isNewerThan reports whether the increment b has a later state than an archive. An archive of the same
// second cannot hide an unreadable increment.
func (b Backup) isNewerThan(archive Backup) bool {
	if b.Unreadable != nil {
		return !b.At.Before(archive.At)
	}
	return b.lastChange().After(archive.lastChange())
}

// KeyOf returns the ID of the key that encrypts f, or "" if f is not encrypted. It needs no key.
func KeyOf(ctx context.Context, p Place, f File) (_ string, err error) {
	in, err := p.Open(ctx, f.Name)
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, in.Close()) }()
	key, err := encryption.ArchiveKey(iofault.Sized{File: in, Size: in.Size()})
	if err != nil {
		return "", inFile(f, err)
	}
	return key, nil
}
