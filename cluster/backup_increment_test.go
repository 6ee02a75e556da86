// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/increment"
	"github.com/hawserdb/hawser/internal/storage/encryption"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// backedUp is a cluster that writes increments to a directory.
type backedUp struct {
	*hawsertest.Cluster
	t     *testing.T
	place backupstore.Directory
	saves uint64
	// secrets has the keys with which the test reads the backups.
	secrets encryption.Secrets
}

func startBackedUp(t *testing.T, nodes int, schedule cluster.Backup) *backedUp {
	t.Helper()
	b := &backedUp{t: t, place: backupstore.Directory(t.TempDir())}
	schedule.To = b.place
	b.Cluster = simtest.StartCluster(t, nodes, hawsertest.WithConfig(func(cfg *cluster.Config) { cfg.Backup = schedule }))
	return b
}

func (b *backedUp) save() {
	b.t.Helper()
	b.saves++
	if _, err := b.Client().Agent("a").Save(b.t.Context(), fmt.Append(nil, b.saves), client.Overwrite()); err != nil {
		b.t.Fatal(err)
	}
}

func (b *backedUp) list() backupstore.Listing {
	b.t.Helper()
	l, err := backupstore.ListAll(b.t.Context(), b.place, "", time.Time{})
	if err != nil {
		b.t.Fatal(err)
	}
	return l
}

// versionsIn returns the number of versions that an archive or increment restores.
func (b *backedUp) versionsIn(ctx context.Context, f backupstore.File) (uint64, error) {
	if !f.IsIncrement() {
		a, done, err := backupstore.Open(ctx, b.place, f.Name, b.secrets)
		if err != nil {
			return 0, err
		}
		return a.Summary().Versions, done()
	}
	chain, err := backupstore.OpenChain(ctx, b.place, f, b.secrets, increment.Selection{})
	if err != nil {
		return 0, err
	}
	return chain.Summary().Versions, chain.Close()
}

// await waits until the newest backup has all saves, and returns it.
func (b *backedUp) await(what string) (newest backupstore.File) {
	b.t.Helper()
	checked, failure := "", errors.New("there is no backup")
	b.Eventually(what, func() error {
		choice, err := backupstore.Choose(b.t.Context(), b.place, backupstore.Query{Secrets: b.secrets})
		if err != nil {
			return err
		}
		if newest = choice.File; newest.Name != checked {
			var n uint64
			if n, failure = b.versionsIn(b.t.Context(), newest); failure == nil && n != b.saves {
				failure = fmt.Errorf("%s has %d of %d versions", newest.Name, n, b.saves)
			}
			checked = newest.Name
		}
		return failure
	})
	return newest
}

// start saves until the cluster has written an archive and an increment that continues it.
func (b *backedUp) start() {
	b.t.Helper()
	for b.save(); !b.await("the first backups").IsIncrement(); b.save() {
	}
}

// Claim: the increments keep extending the same archive when the node that writes them or the
// leader dies, and when an increment is lost. An idle cluster writes nothing. The metric for the
// backup lag shows the age of the changes that no backup contains.
func TestIncrements_Continue(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		b := startBackedUp(t, 3, cluster.Backup{Every: 2 * time.Minute, IncrementalEvery: time.Second})
		b.start()
		archives := len(b.list().Archives)
		for i := range 3 {
			b.Kill(i)
			b.save()
			b.await("an increment without a node")
			b.Restart(i)
			b.AwaitReady(i)
		}
		if err := b.place.Remove(t.Context(), b.list().Increments[1]); err != nil {
			t.Fatal(err)
		}
		b.save()
		b.await("an increment that closes the gap")
		time.Sleep(3 * time.Second)
		increments := len(b.list().Increments)
		time.Sleep(3 * time.Second)
		if l := b.list(); len(l.Archives) != archives || len(l.Increments) != increments || metric(t, b.Node(0), "hawser_backup_lag_seconds") != 0 {
			t.Errorf("there were %d archives and %d increments, and now %+v", archives, increments, l)
		}
		if err := os.Rename(string(b.place), string(b.place)+"-away"); err != nil {
			t.Fatal(err)
		}
		b.save()
		time.Sleep(5 * time.Second)
		if lag := metric(t, b.Node(0), "hawser_backup_lag_seconds"); lag < 4 || lag > 6 {
			t.Errorf("the lag is %v s, 5 s after a save that no backup contains", lag)
		}
		if err := os.Rename(string(b.place)+"-away", string(b.place)); err != nil {
			t.Fatal(err)
		}
		b.await("an increment after the outage")
	})
}

// Claim: a single node backs up its last changes when it stops, long before an increment is due.
func TestIncrements_LastAtStop(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		b := startBackedUp(t, 1, cluster.Backup{Every: time.Hour, IncrementalEvery: 30 * time.Second})
		b.start()
		b.save()
		b.Stop(0)
		if f := b.await("the last increment"); !f.IsIncrement() {
			t.Error(f.Name)
		}
	})
}

// Claim: the unfinished increment of a killed writer delays the next increment by less than a long interval.
func TestIncrements_AfterKilledWriter(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		const every = 50 * time.Second
		b := startBackedUp(t, 1, cluster.Backup{Every: time.Hour, IncrementalEvery: every})
		b.start()
		increments := len(b.list().Increments)
		unfinished := strings.TrimSuffix(b.list().Archives[0].Name, ".hawser") + ".1-2.increment.partial-1"
		if err := os.WriteFile(filepath.Join(string(b.place), unfinished), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		time.Sleep(every)
		b.save()
		time.Sleep(every - 5*time.Second)
		if l := b.list(); len(l.UnfinishedIncrements) != 1 || len(l.Increments) != increments+1 {
			t.Errorf("there were %d increments, and now %+v", increments, l)
		}
	})
}

// Claim: a node reports no failure if it must replace an archive within the second that names that archive.
func TestIncrements_ArchiveInSameSecond(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		b := startBackedUp(t, 1, cluster.Backup{Every: time.Hour, IncrementalEvery: time.Second})
		b.start()
		archives := len(b.list().Archives)
		time.Sleep(2*time.Second - time.Duration(time.Now().Nanosecond()) + 100*time.Millisecond)
		unreadable := backupstore.Name(b.list().Archives[0].Cluster, time.Now())
		if err := os.WriteFile(filepath.Join(string(b.place), unreadable), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		b.save()
		time.Sleep(3 * time.Second)
		if l, failures := b.list(), metric(t, b.Node(0), "hawser_backup_failures_total"); len(l.Archives) != archives+2 || failures != 0 {
			t.Errorf("%v failures, and the files %+v", failures, l)
		}
	})
}

// slowArchives is a directory in which a full archive takes 100 s. It rejects archives until hasData
// is set, because no increment can continue the archive of an empty change log.
type slowArchives struct {
	backupstore.Directory
	hasData *atomic.Bool
}

func (d slowArchives) Create(ctx context.Context, name string) (backupstore.Upload, error) {
	if strings.HasSuffix(name, ".hawser") && !d.hasData.Load() {
		return nil, errors.New("the test has saved nothing yet")
	}
	up, err := d.Directory.Create(ctx, name)
	if strings.HasSuffix(name, ".hawser") {
		up = slowUpload{up}
	}
	return up, err
}

type slowUpload struct{ backupstore.Upload }

func (u slowUpload) Commit() error {
	time.Sleep(100 * time.Second)
	return u.Upload.Commit()
}

// Claim: increments start while the first archive is still being written, and they continue it.
func TestIncrements_DuringFirstArchive(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		b := &backedUp{t: t, place: backupstore.Directory(t.TempDir())}
		var hasData atomic.Bool
		b.Cluster = simtest.StartCluster(t, 1, hawsertest.WithConfig(func(cfg *cluster.Config) {
			cfg.Backup = cluster.Backup{To: slowArchives{b.place, &hasData}, Every: time.Hour, IncrementalEvery: 10 * time.Second}
		}))
		b.save()
		time.Sleep(time.Millisecond) // an attempt that began before the save has failed by then
		hasData.Store(true)
		for range 9 {
			b.save()
			time.Sleep(10 * time.Second)
		}
		l := b.list()
		time.Sleep(20 * time.Second)
		if len(l.Archives) != 0 || len(l.Increments) != 1 {
			t.Fatalf("%+v", l)
		}
		if last := b.await("the chain"); last.From != l.Increments[0].To {
			t.Errorf("%s does not continue %s", last.Name, l.Increments[0].Name)
		}
	})
}

// Claim: increments expire with their archive, and every remaining increment can be restored.
func TestIncrements_Expire(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		b := startBackedUp(t, 1, cluster.Backup{Every: 3 * time.Second, Keep: 3 * time.Second, IncrementalEvery: time.Second})
		b.start()
		first := b.list().Increments[0]
		for range 18 {
			b.save()
			time.Sleep(time.Second)
		}
		b.Stop(0)
		l := b.list()
		if len(l.Increments) < 4 || l.Increments[len(l.Increments)-1].To <= first.To {
			t.Errorf("%s was the first increment, and now there are %+v", first.Name, l.Increments)
		}
		for _, f := range l.Increments {
			if _, err := b.versionsIn(t.Context(), f); err != nil {
				t.Error(err)
			}
		}
	})
}

// Claim: a purge removes an agent from the increments too. They still restore, with a fork that was made
// after the full archive.
func TestIncrements_Purge(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		b := startBackedUp(t, 1, cluster.Backup{Every: 8 * time.Second, IncrementalEvery: time.Second})
		purged := b.Client().Agent("purged-name")
		must := func(_ any, err error) {
			t.Helper()
			if b.saves++; err != nil {
				t.Fatal(err)
			}
		}
		must(purged.Save(t.Context(), []byte("shared")))
		b.start()
		must(purged.Fork(t.Context(), "fork"))
		must(purged.Save(t.Context(), []byte("private-state")))
		before := b.await("an increment with the fork")
		if err := purged.Delete(t.Context(), client.Purge()); err != nil {
			t.Fatal(err)
		}
		deleted := time.Now()
		b.Eventually("the purge is complete", func() error {
			if at := metric(t, b.Node(0), "hawser_backup_purged_timestamp_seconds"); at <= float64(deleted.Unix()) {
				return errors.New("not yet")
			}
			return nil
		})
		b.Stop(0)
		for _, f := range b.list().Increments {
			if f.To != before.To {
				continue
			}
			file, err := os.Open(filepath.Join(string(b.place), f.Name))
			if err != nil {
				t.Fatal(err)
			}
			defer file.Close()
			r, _ := increment.NewReader(file)
			for rec, err := range r.Records() {
				if err != nil || strings.Contains(string(rec.Key), "purged-name") || strings.Contains(string(rec.Value), "private-state") {
					t.Errorf("%s contains %q: %v", f.Name, rec.Key, err)
				}
			}
			if n, err := b.versionsIn(t.Context(), f); err != nil || n != b.saves-2 {
				t.Errorf("%s restores %d versions, want %d: %v", f.Name, n, b.saves-2, err)
			}
			return
		}
		t.Errorf("%s has no successor", before.Name)
	})
}
