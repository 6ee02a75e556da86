// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backupclient

import (
	"context"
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
		simtest.AwaitLevel(t, conn)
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
