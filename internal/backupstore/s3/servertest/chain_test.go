// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package servertest

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/increment"
)

// A cluster writes a chain to a bucket. Each increment restores the versions of its time, and a restore
// names the last good backup if an increment is missing.
func TestBucket_Chain(t *testing.T) {
	b := open(t, "backups/hawser", serve(t))
	c := hawsertest.StartCluster(t, 1, hawsertest.WithConfig(func(cfg *cluster.Config) {
		cfg.Backup = cluster.Backup{To: b, Every: time.Hour, IncrementalEvery: time.Second}
	}))
	var increments []backupstore.File
	for saves := uint64(1); len(increments) < 3; saves++ {
		if _, err := c.Client().Agent("a").Save(t.Context(), fmt.Append(nil, saves), client.Overwrite()); err != nil {
			t.Fatal(err)
		}
		c.Eventually("a backup has the save", func() error {
			status, err := c.Client().Cluster().Status(t.Context())
			if err == nil && status.BackupLag > 0 {
				err = fmt.Errorf("the lag is %v", status.BackupLag)
			}
			return err
		})
		choice, err := backupstore.Choose(t.Context(), b, backupstore.Query{})
		newest := choice.File
		if err != nil || !newest.IsIncrement() {
			continue
		}
		increments = append(increments, newest)
		chain, err := backupstore.OpenChain(t.Context(), b, newest, nil, increment.Selection{})
		if err != nil {
			t.Fatal(err)
		}
		report, err := chain.Verify(t.Context(), nil)
		if err := errors.Join(err, report.Err(), chain.Close()); err != nil || report.Versions != saves {
			t.Fatalf("%s has %d of %d versions: %v", newest.Name, report.Versions, saves, err)
		}
	}
	c.Stop(0)
	recent, err := backupstore.ListAll(t.Context(), b, "", increments[2].At)
	if err != nil || len(recent.Increments) == 0 || len(recent.Archives) > 0 {
		t.Errorf("the listing since %v is %+v: %v", increments[2].At, recent, err)
	}
	if err := b.Remove(t.Context(), increments[1]); err != nil {
		t.Fatal(err)
	}
	_, err = backupstore.OpenChain(t.Context(), b, increments[2], nil, increment.Selection{})
	if broken, ok := errors.AsType[*backupstore.BrokenChainError](err); !ok || broken.LastGood.Name != increments[0].Name {
		t.Errorf("without %s: %v", increments[1].Name, err)
	}
}
