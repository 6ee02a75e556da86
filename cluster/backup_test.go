// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// A cluster writes archives that contain the saved data. If the node that writes them stops,
// another node takes over. The metrics report the newest archive.
func TestBackup_Schedule(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		place := backupstore.Directory(t.TempDir())
		c := simtest.StartCluster(t, 3, hawsertest.WithConfig(func(cfg *cluster.Config) {
			cfg.Backup = cluster.Backup{To: place, Every: 2 * time.Second}
		}))
		saves := 0
		// The function holds saves an agent, and then waits for an archive that contains every save
		// so far.
		holds := func(what string) {
			t.Helper()
			if _, err := c.Client().Agent("a").Save(t.Context(), fmt.Append(nil, saves), client.Overwrite()); err != nil {
				t.Fatal(err)
			}
			saves++
			c.Eventually(what, func() error {
				complete, _, err := backupstore.List(t.Context(), place, "")
				if err != nil || len(complete) == 0 {
					return errors.Join(errors.New("there is none"), err)
				}
				a, done, err := backupstore.Open(t.Context(), place, complete[0].Name, nil)
				if err != nil {
					return err
				}
				if n := a.Summary().Versions; n != uint64(saves) {
					err = fmt.Errorf("%s has %d versions, not %d", complete[0].Name, n, saves)
				}
				return errors.Join(err, done())
			})
		}
		holds("an archive has the first save")
		first := -1
		c.Eventually("a node says that it has written an archive", func() error {
			for i := range c.Size() {
				if metric(t, c.Node(i), "hawser_backups_total") > 0 {
					first = i
					return nil
				}
			}
			return errors.New("none does")
		}) // the archive file appears shortly before the node reports it
		if at := metric(t, c.Node(first), "hawser_backup_timestamp_seconds"); time.Since(time.Unix(int64(at), 0)) > time.Minute {
			t.Errorf("the newest archive is of %v", at)
		}
		c.Kill(first)
		holds("another node writes on")
	})
}

// A permanently deleted agent is also removed from existing archives. A fork of that agent stays in
// the archives, with the content that it shared with the agent.
func TestBackup_Purge(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		place := backupstore.Directory(t.TempDir())
		c := simtest.StartCluster(t, 1, hawsertest.WithConfig(func(cfg *cluster.Config) {
			cfg.Backup = cluster.Backup{To: place, Every: 3 * time.Second}
		}))
		purged, fork := c.Client().Agent("purged"), c.Client().Agent("fork")
		state := strings.Repeat("what both know; ", 100)
		for i := range 3 {
			if _, err := purged.Save(t.Context(), fmt.Append([]byte(state), i), client.Tags(fmt.Sprint("step=", i))); err != nil {
				t.Fatal(err)
			}
			if i != 1 {
				continue
			}
			if _, err := purged.Fork(t.Context(), "fork"); err != nil {
				t.Fatal(err)
			}
		}
		// The function holding counts the archives that contain the purged agent, and the archives
		// that contain an intact copy of its fork.
		holding := func() (agents, forks int, err error) {
			complete, _, err := backupstore.List(t.Context(), place, "")
			for _, f := range complete {
				a, done, openErr := backupstore.Open(t.Context(), place, f.Name, nil)
				if openErr != nil {
					return agents, forks, openErr
				}
				if e, err := a.Agent(purged.ID()); err == nil && e.Live != 0 {
					agents++
				}
				if e, err := a.Agent(fork.ID()); err == nil {
					h, err := a.History(e)
					if err != nil {
						t.Fatal(err)
					}
					v, err := h.Version(0)
					if err != nil {
						t.Fatal(err)
					}
					if got, err := h.Materialise(v); err != nil || string(got) != state+"1" {
						t.Errorf("%s has another fork: %v", f.Name, err)
					}
					if len(v.Tags) != 1 || v.Tags[0] != "step=1" {
						t.Errorf("in %s, the fork has the tags %q", f.Name, v.Tags)
					}
					forks++
				}
				err = errors.Join(err, done())
			}
			return agents, forks, err
		}
		c.Eventually("an archive has both", func() error {
			if agents, forks, err := holding(); err != nil || agents == 0 || forks == 0 {
				return fmt.Errorf("%d and %d archives, %w", agents, forks, err)
			}
			return nil
		})
		_, before, _ := holding()
		if err := purged.Delete(t.Context(), client.Purge()); err != nil {
			t.Fatal(err)
		}
		c.Eventually("no archive has the agent", func() error {
			agents, forks, err := holding()
			if err == nil && (agents > 0 || forks <= before) {
				err = fmt.Errorf("%d archives have it, %d the fork", agents, forks)
			}
			return err
		})
	})
}

// A cluster without changes writes no archive, and its last archive counts as current. A new token
// is a change, although it does not advance the revision.
func TestBackup_Unchanged(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		place := backupstore.Directory(t.TempDir())
		c := simtest.StartCluster(t, 1, hawsertest.WithConfig(func(cfg *cluster.Config) {
			cfg.Backup = cluster.Backup{To: place, Every: time.Second}
		}))
		if _, err := c.Client().Agent("a").Save(t.Context(), []byte("x")); err != nil {
			t.Fatal(err)
		}
		for tokens := range uint64(2) {
			c.Eventually("the newest archive has all, and has stood for two others", func() error {
				current := time.Unix(int64(metric(t, c.Node(0), "hawser_backup_current_timestamp_seconds")), 0)
				complete, _, err := backupstore.List(t.Context(), place, "")
				if err != nil || len(complete) == 0 {
					return errors.Join(errors.New("there is none"), err)
				}
				a, done, err := backupstore.Open(t.Context(), place, complete[0].Name, nil)
				if err != nil {
					return err
				}
				if s := a.Summary(); !a.Header().Work || s.Agents != 1 || s.Tokens != tokens || current.Sub(complete[0].At) < 2*time.Second {
					err = fmt.Errorf("%s has %+v, and was current at %v", complete[0].Name, s, current)
				}
				return errors.Join(err, done())
			})
			if _, _, err := c.Client().Access().CreateToken(t.Context(), "alice", 0); err != nil {
				t.Fatal(err)
			}
		}
	})
}
