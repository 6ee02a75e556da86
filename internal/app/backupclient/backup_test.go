// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backupclient

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// contested is a directory in which a rival writes just before each new file.
type contested struct {
	backupstore.Directory
	rival func()
}

func (d contested) Create(ctx context.Context, name string) (backupstore.Upload, error) {
	d.rival()
	return d.Directory.Create(ctx, name)
}

// Claim: if another writer stores the same increment first, a backup reports that writer's file.
func TestBackup_SameIncrementTwice(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		conn := simtest.Start(t)
		directory := backupstore.Directory(t.TempDir())
		backUp := func(place backupstore.Place) Saved {
			saved, err := Backup(t.Context(), conn, place, BackupOptions{Incremental: true})
			if err != nil {
				t.Fatal(err)
			}
			return saved
		}
		save := func(state string) {
			if _, err := conn.Agent("a").Save(t.Context(), []byte(state), client.Overwrite()); err != nil {
				t.Fatal(err)
			}
			// Both writers must date their files in one second.
			time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(1100 * time.Millisecond)))
		}
		save("archived")
		backUp(directory)
		save("new")

		var first Saved
		second := backUp(contested{directory, func() { first = backUp(directory) }})
		if !first.File.IsIncrement() || second.File.Name != first.File.Name || !second.Unchanged {
			t.Errorf("the first writer reports %+v, and the second %+v", first, second)
		}
	})
}

// slowDirectory is a directory in which each step of an upload takes the time delay. As in a bucket, an
// upload ends with its context.
type slowDirectory struct {
	backupstore.Directory
	delay time.Duration
}

func (d slowDirectory) Create(ctx context.Context, name string) (backupstore.Upload, error) {
	wait := func() error {
		time.Sleep(d.delay)
		return context.Cause(ctx)
	}
	if err := wait(); err != nil {
		return nil, err
	}
	upload, err := d.Directory.Create(ctx, name)
	return slowUpload{Upload: upload, wait: wait}, err
}

type slowUpload struct {
	backupstore.Upload
	wait func() error
}

func (u slowUpload) Write(p []byte) (int, error) {
	if err := u.wait(); err != nil {
		return 0, err
	}
	return u.Upload.Write(p)
}

func (u slowUpload) Commit() error {
	if err := u.wait(); err != nil {
		return err
	}
	return u.Upload.Commit()
}

// Claim: the time that a location takes does not count as a stall of the cluster.
func TestBackup_SlowLocation(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		conn := simtest.Start(t)
		options := BackupOptions{Stall: time.Second, Incremental: true}
		place := slowDirectory{Directory: backupstore.Directory(t.TempDir()), delay: 2 * options.Stall}
		for _, wantIncrement := range []bool{false, true} {
			if _, err := conn.Agent("a").Save(t.Context(), fmt.Append(nil, wantIncrement), client.Overwrite()); err != nil {
				t.Fatal(err)
			}
			saved, err := Backup(t.Context(), conn, place, options)
			if err != nil {
				t.Fatal(err)
			}
			if saved.File.IsIncrement() != wantIncrement {
				t.Errorf("wrote %s; want an increment: %t", saved.File.Name, wantIncrement)
			}
		}
	})
}
