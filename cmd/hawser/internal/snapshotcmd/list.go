// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/backupstore"
)

func backupListCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "list", Usage: "list the archives and increments, newest first",
		Description: `Needs no key and no cluster. Shows the ID of the key that each encrypted archive
needs; an increment needs the key of its archive. Marks recent unencrypted archives that are
empty, and increments that follow a gap. BEGUN is the time in the name, in whole seconds.
To read exactly one backup, specify its file instead of --until.

Examples:
   hawser backup list --backup-to /var/backups/hawser
   hawser backup list -o json`,
		Flags: []cli.Flag{storeFlag()},
		Action: func(c *cli.Context) error {
			store, err := storeFromFlag(c)
			if err != nil {
				return err
			}
			l, err := backupstore.ListAll(c.Context, store, "", time.Time{})
			if err != nil {
				return err
			}
			views := []BackupView{}
			gaps, keys := afterGaps(c.Context, store, l), archiveKeys(c.Context, env, store, l.Archives)
			for _, f := range slices.Concat(l.Unfinished, l.UnfinishedIncrements, l.Complete()) {
				views = append(views, BackupView{f.Name, f.Cluster, f.At, f.Size, f.Unfinished == "", f.IsIncrement(), gaps[f.Name], keys[f]})
			}
			empty := map[string]bool{}
			for _, f := range l.Archives[:min(len(l.Archives), maxEmptyChecks)] {
				empty[f.Name] = !cmdutil.WantsJSON(c) && isEmptyArchive(c.Context, store, f)
			}
			t := cmdutil.NewTable("BEGUN", "AGE", "SIZE", "CLUSTER", "NAME")
			for _, v := range views {
				t.Add(v.Begun.Format(time.RFC3339), cmdutil.FormatAge(truncateAge(max(0, time.Since(v.Begun)))), cmdutil.FormatBytes(v.Size), v.Cluster, v.markedName(empty[v.Name]))
			}
			return env.ResultTable(c, views, t)
		},
	}
}

// truncateAge truncates age to minutes, or to seconds if it is less than a minute.
func truncateAge(age time.Duration) time.Duration {
	if age < time.Minute {
		return age.Truncate(time.Second)
	}
	return age.Truncate(time.Minute)
}

// BackupView is the JSON form of an archive in a backup store.
type BackupView struct {
	Name string `json:"name"`
	// Cluster is a prefix of the cluster ID.
	Cluster  string    `json:"cluster"`
	Begun    time.Time `json:"begun"`
	Size     int64     `json:"size"`
	Complete bool      `json:"complete"`
	// Incremental is set for an increment. AfterGap is set if the backup before it is missing.
	Incremental bool `json:"incremental,omitempty"`
	AfterGap    bool `json:"after_gap,omitempty"`
	// EncryptionKey is the ID of the key that encrypts a full archive.
	EncryptionKey string `json:"encryption_key,omitempty"`
}

// markedName returns the file's name, followed by remarks in parentheses.
func (v BackupView) markedName(isEmpty bool) string {
	name := v.Name
	if v.EncryptionKey != "" {
		name += " (key " + v.EncryptionKey + ")"
	}
	if !v.Complete {
		name += " (unfinished)"
	}
	if v.AfterGap {
		name += " (an earlier backup is missing)"
	}
	if isEmpty {
		name += " (empty)"
	}
	if future, _ := backupstore.SplitAt([]backupstore.File{{At: v.Begun}}, time.Now()); len(future) > 0 {
		name += " (dated in the future)"
	}
	return name
}

// archiveKeys returns the ID of each archive's key. It warns and stops at the first archive that it
// cannot open, because listing needs no permission to read.
func archiveKeys(ctx context.Context, env *cmdutil.Env, store backupstore.Place, archives []backupstore.File) map[backupstore.File]string {
	keys := map[backupstore.File]string{}
	for _, f := range archives {
		key, err := backupstore.KeyOf(ctx, store, f)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			cmdutil.Notef(env.Stderr, "hawser: the keys of %s and of older archives are not shown: %v\n", f.Name, err)
			break
		}
		keys[f] = key
	}
	return keys
}

// maxEmptyBytes is an upper bound for the size of an archive without agents. maxEmptyChecks is the
// max number of archives that "backup list" opens to check whether they are empty.
const maxEmptyBytes, maxEmptyChecks = 16 << 10, 10

// isEmptyArchive reports whether f can be opened without a key, and comes from a cluster that had
// never stored any data.
func isEmptyArchive(ctx context.Context, store backupstore.Place, f backupstore.File) bool {
	if f.Size > maxEmptyBytes {
		return false
	}
	b, err := backupstore.Describe(ctx, store, f, nil)
	return err == nil && b.IsEmpty()
}

// afterGaps returns the names of the increments in l that continue neither another increment nor a
// full archive of their cluster.
func afterGaps(ctx context.Context, store backupstore.Place, l backupstore.Listing) map[string]bool {
	gaps, last := map[string]bool{}, map[string]backupstore.File{}
	for _, f := range slices.Backward(l.Increments) {
		previous := last[f.Cluster]
		gaps[f.Name] = f.From > previous.To && !slices.ContainsFunc(l.Archives, func(a backupstore.File) bool {
			// A purge may change the date of an archive by a second.
			isBetween := !a.At.Before(previous.At.Add(-time.Second)) && !a.At.After(f.At.Add(time.Second))
			return a.Cluster == f.Cluster && isBetween && mayContinue(ctx, store, a, f)
		})
		last[f.Cluster] = f
	}
	return gaps
}

// mayContinue reports whether the increment f can follow the archive a without a gap. It returns
// true if the archive cannot be opened, for example because it is encrypted.
func mayContinue(ctx context.Context, store backupstore.Place, a, f backupstore.File) bool {
	h, err := backupstore.ArchiveHeader(ctx, store, a, nil)
	return err != nil || h.Position.Offset >= f.From
}
