// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backupstore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/hawserdb/hawser/internal/async"
)

const (
	// maxPurgePasses is the max number of listings in one call of [Purge.All].
	maxPurgePasses = 6
	// staleDelay is the delay after a listing that does not match the files.
	staleDelay = time.Second
)

// PurgeResult is the result of [Purge.All].
type PurgeResult struct {
	// Rewritten counts the files that were replaced.
	Rewritten int
	// Failed joins the errors of the files that may still contain purged agents, or is nil.
	Failed error
}

// IsStale reports whether an error of [Purge.In] shows that the location has changed since it was
// listed. The file may then exist under another name, and may still contain purged agents.
func IsStale(err error) bool { return errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrExist) }

// All removes the purged agents from the archives and increments of a cluster, or of all clusters if
// cluster is empty. It continues after a file that it cannot rewrite. It lists the location again
// until a listing contains nothing to rewrite, because another purge may rename files. If All returns
// an error, any file may still contain the agents.
func (p Purge) All(ctx context.Context, place Place, cluster string) (r PurgeResult, _ error) {
	checked := map[string]bool{}
	var changed string // the last file that made another listing necessary
	for pass := range maxPurgePasses {
		l, err := ListAll(ctx, place, cluster, time.Time{})
		if err != nil {
			return r, errors.Join(r.Failed, err)
		}
		files := slices.Concat(l.Increments, l.Archives)
		if len(files) == 0 {
			return r, fmt.Errorf("%s contains no backups", place)
		}
		isSettled, isStale := pass > 0, false // one listing can miss a file while it is renamed
		for _, f := range files {
			if checked[f.Name] {
				continue
			}
			made, err := p.In(ctx, place, f)
			switch {
			case ctx.Err() != nil:
				return r, ctx.Err()
			case IsStale(err):
				isSettled, isStale, changed = false, true, f.Name
			case err != nil:
				checked[f.Name], r.Failed = true, errors.Join(r.Failed, err)
			case made.Name != f.Name:
				checked[made.Name], isSettled, changed = true, false, f.Name
				r.Rewritten++
			default:
				checked[f.Name] = true
			}
		}
		if isSettled {
			return r, nil
		}
		if isStale {
			async.Sleep(ctx, staleDelay)
		}
	}
	return r, errors.Join(r.Failed, fmt.Errorf("%s may still contain the agents: its listing is out of date or keeps changing, most recently for %s; "+
		"stop other writers, and purge again", place, changed))
}
