// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backupstore

import (
	"context"
	"errors"
	"io"
	"io/fs"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/increment"
)

// inIncrement implements [Purge.In] for an increment. The new file's name has a higher number of
// rewrites, and a restore prefers that file while both exist.
func (p Purge) inIncrement(ctx context.Context, place Place, f File) (File, error) {
	gone, err := p.purgedIn(ctx, place, f)
	if err != nil || len(gone) == 0 {
		return f, err
	}
	next := f
	next.Rewrites++
	next.Name = incrementName(next)
	err = p.writeCopy(ctx, place, f, next, func(out io.Writer) error {
		return withIncrement(ctx, place, f, p.Secrets, func(r *increment.Reader) error {
			return increment.Without(p.paced(ctx, out), r, func(id hawser.AgentID) bool { return gone[id] })
		})
	})
	existed := errors.Is(err, fs.ErrExist) // another node wrote the file, or this node did before a crash
	if err != nil && !existed {
		return f, err
	}
	var digest *increment.Digest
	if err := withIncrement(ctx, place, next, p.Secrets, func(r *increment.Reader) (err error) {
		digest, err = increment.ReadDigest(r)
		return err
	}); err != nil {
		return f, rejectCopy(ctx, place, f, next, err)
	}
	if err := withIncrement(ctx, place, f, p.Secrets, func(r *increment.Reader) error {
		isCopy, err := digest.IsCopyOf(r)
		if err == nil && !isCopy {
			err = unfitCopy(next, "differs in more than the purged agents")
		}
		return err
	}); err != nil {
		return f, err
	}
	if existed {
		if err := checkEncryption(ctx, place, f, next); err != nil {
			return f, inFile(f, err)
		}
	}
	if err := place.Remove(ctx, f); err != nil || !existed {
		return next, err
	}
	return p.inIncrement(ctx, place, next) // purge the replacement file too, because it already existed and may predate the newest purge
}

// purgedIn returns the purged agents that an increment contains.
func (p Purge) purgedIn(ctx context.Context, place Place, f File) (gone map[hawser.AgentID]bool, err error) {
	gone, seen := map[hawser.AgentID]bool{}, map[hawser.AgentID]bool{}
	return gone, withIncrement(ctx, place, f, p.Secrets, func(r *increment.Reader) error {
		header, read := r.Header().Archive(), 0
		for rec, err := range r.Records() {
			if read += len(rec.Value) + entryBytes; err == nil && read >= pauseEvery*entryBytes {
				err, read = p.pause(ctx, int64(read)), 0
			}
			for i := 0; err == nil && i < len(rec.Users); i++ {
				if id := rec.Users[i]; !seen[id] {
					seen[id] = true
					if gone[id], err = p.Gone(header, id); !gone[id] {
						delete(gone, id)
					}
				}
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}
