// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/app/thread"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/backupstore/s3"
	"github.com/hawserdb/hawser/internal/storage/atomicfile"
)

// unfinishedIn returns the names of the unfinished files of a cluster, or of all clusters if cluster is empty.
func unfinishedIn(ctx context.Context, store backupstore.Place, cluster string) (names []string, _ error) {
	l, err := backupstore.ListAll(ctx, store, cluster, time.Time{})
	for _, f := range slices.Concat(l.Unfinished, l.UnfinishedIncrements) {
		if strings.HasPrefix(f.Unfinished, f.Name) {
			names = append(names, f.Unfinished)
		} else { // an upload to a bucket has an opaque id
			names = append(names, f.Name)
		}
	}
	return names, err
}

// unfinishedCopies returns the names of the unfinished files that a purge or a save of one archive has
// created. It returns nil for an archive in a bucket, where no client can read an unfinished upload.
func unfinishedCopies(path string) (names []string, _ error) {
	if strings.HasPrefix(path, s3.Scheme) {
		return nil, nil
	}
	entries, err := os.ReadDir(filepath.Dir(path))
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), filepath.Base(path)+atomicfile.PartialInfix) {
			names = append(names, e.Name())
		}
	}
	return names, err
}

// warnAboutUnfinished names the unfinished files, or prints the error that has prevented their listing. A
// purge cannot rewrite such files, and it does not remove them, because their writer may still be running.
func warnAboutUnfinished(env *cmdutil.Env, names []string, err error) {
	if err != nil {
		cmdutil.Notef(env.Stderr, "hawser: unfinished files may contain the agents, but listing them has failed: %s\n", cmdutil.Escape(err.Error()))
	} else if len(names) > 0 {
		cmdutil.Notef(env.Stderr, "hawser: these unfinished files may contain the agents, and are not purged: %s; "+
			"remove the files that an interrupted command has left, or repeat the purge after the backup in progress\n", cmdutil.Escape(thread.List(names)))
	}
}
