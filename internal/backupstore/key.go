// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backupstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/storage/encryption"
)

// KeyMatch is the relation between a writer's key and the key of a location.
type KeyMatch int

const (
	// KeySame means that the writer has the location's key, that neither has a key, or that the
	// location has no archive.
	KeySame KeyMatch = iota
	// KeyNew means that the writer has another key, which no archive of its cluster uses, or that the
	// location is not encrypted. The writer's next archive changes the location's key.
	KeyNew
	// KeyReplaced means that archives of the cluster use the writer's key, but the newest archive uses
	// another key.
	KeyReplaced
	// KeyMissing means that the writer has no key, and that the location is encrypted or none of the
	// cluster's archives can be read. The writer must not write.
	KeyMissing
)

// KeyCheck is the result of [CheckKey].
type KeyCheck struct {
	Match KeyMatch
	// Archive determines the location's key, and is zero if there is none. Key is the ID of that key, and
	// Own is the ID of the writer's key. An ID is "" if there is no key.
	Archive  File
	Key, Own string
	// Doubt is the first failure to read an archive, if that archive could have changed the result. The
	// other fields then rest on the archives that could be read.
	Doubt error
}

// maxKeyFailures is the number of failed reads after which [CheckKey] gives up.
const maxKeyFailures = 3

// Err describes the difference between the keys, or returns nil if there is none.
func (c KeyCheck) Err() error {
	switch {
	case c.Match == KeySame:
		return nil
	case c.Match == KeyMissing && c.Archive.Name == "":
		return fmt.Errorf("no unencrypted backup is written, because the cluster's archives cannot be read and may be encrypted; make them readable, or move them elsewhere: %w", c.Doubt)
	case c.Match == KeyMissing:
		return fmt.Errorf("%w: %s uses key %s, so no unencrypted backup is written beside it; provide key %[3]s, or use another location",
			encryption.ErrLocked, c.Archive.Name, c.Key)
	case c.Key == "":
		return fmt.Errorf("%s is not encrypted, but the key %s was given", c.Archive.Name, c.Own)
	}
	return fmt.Errorf("%s is encrypted with key %s, not with key %s", c.Archive.Name, c.Key, c.Own)
}

// CheckKey compares the key that encrypts in secrets with the key of a location. That is the key of
// the cluster's newest archive or, if the cluster has none, of the newest archive in l. CheckKey ignores
// archives that are dated after now, and damaged files.
func CheckKey(ctx context.Context, p Place, l Listing, cluster string, now time.Time, secrets encryption.Secrets) (c KeyCheck) {
	c.Own = secrets.WriteKey()
	_, archives := SplitAt(l.Of(cluster).Archives, now)
	isOwn := len(archives) > 0
	if !isOwn {
		_, archives = SplitAt(l.Archives, now)
	}
	failures := 0
	for _, f := range archives {
		key, err := knownKey(ctx, p, f)
		switch {
		case errors.Is(err, hawser.ErrCorrupt), errors.Is(err, hawser.ErrUnimplemented):
		case errors.Is(err, fs.ErrPermission) && !isOwn: // another user's cluster shares the directory
		case errors.Is(err, fs.ErrNotExist) && c.Archive.Name != "": // an older archive has expired, or a purge has renamed it
		case err != nil:
			c.Doubt = cmp.Or(c.Doubt, fmt.Errorf("read the key of %s: %w", f.Name, err))
			failures++
		case c.Archive.Name == "":
			c.Archive, c.Key, c.Match = f, key, matchKeys(c.Own, key)
			if c.Match != KeyNew || key == "" || !isOwn {
				return c
			}
		case key == c.Own:
			c.Match = KeyReplaced
			return c
		}
		if failures == maxKeyFailures {
			break
		}
	}
	if c.Archive.Name == "" && c.Doubt != nil && c.Own == "" && isOwn {
		c.Match = KeyMissing
	}
	return c
}

func matchKeys(own, location string) KeyMatch {
	switch own {
	case location:
		return KeySame
	case "":
		return KeyMissing
	}
	return KeyNew
}

// knownKey is like [KeyOf], but returns an error for a damaged file, which looks unencrypted.
func knownKey(ctx context.Context, p Place, f File) (string, error) {
	key, err := KeyOf(ctx, p, f)
	if err == nil && key == "" {
		_, err = ArchiveHeader(ctx, p, f, nil)
	}
	return key, err
}
