// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/cluster/peer"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/app/backupclient"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/increment"
	"github.com/hawserdb/hawser/internal/storage/encryption"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
	"github.com/hawserdb/hawser/snapshot"
)

// newKey writes a new key and then the older keys to the file at path, and returns the new key.
func newKey(t *testing.T, path string, older ...string) encryption.Secrets {
	t.Helper()
	text := []byte(peer.NewSecret())
	secrets, err := encryption.ParseSecrets(text)
	for _, key := range older {
		text = fmt.Append(text, "\n", key)
	}
	if err := errors.Join(err, os.WriteFile(path, text, 0o600)); err != nil {
		t.Fatal(err)
	}
	return secrets
}

func awaitCondition(t *testing.T, c *hawsertest.Cluster, name string, want bool) {
	t.Helper()
	c.Eventually(fmt.Sprintf("%s is %v", name, want), func() error {
		status, err := c.Client().Cluster().Status(t.Context())
		if err == nil && slices.ContainsFunc(status.Conditions, func(c client.Condition) bool { return c.Name == name }) != want {
			err = fmt.Errorf("the conditions are %+v", status.Conditions)
		}
		return err
	})
}

// keys returns the key of each file in the location, oldest first.
func (b *backedUp) keys() (keys []string) {
	b.t.Helper()
	for _, f := range slices.Backward(b.list().Complete()) {
		key, err := backupstore.KeyOf(b.t.Context(), b.place, f)
		if err != nil {
			b.t.Fatal(err)
		}
		keys = append(keys, key)
	}
	return keys
}

// saveFor saves once per second.
func (b *backedUp) saveFor(d time.Duration) {
	b.t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(time.Second) {
		b.save()
	}
}

// Claim: a rehearsal that writes into the location of an idle cluster makes readers refuse, even after the
// cluster is gone, and both clusters report it. Removing the rehearsal's files ends the condition.
func TestBackup_Rehearsal(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		schedule := cluster.Backup{Every: 10 * time.Minute, IncrementalEvery: time.Second}
		b := startBackedUp(t, 1, schedule)
		b.start()
		base := b.list().Archives[0]
		a, done, err := backupstore.Open(t.Context(), b.place, base.Name, nil)
		if err != nil {
			t.Fatal(err)
		}
		defer done()
		schedule.To = b.place
		rehearsal := simtest.StartCluster(t, 1, func(cfg *cluster.Config) { cfg.Backup, cfg.AwaitArchive = schedule, true })
		if _, err := backupclient.Restore(t.Context(), rehearsal.Client(), a, backupclient.RestoreOptions{}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(3 * time.Second) // the first archive does not name the cluster that is continued later
		if err := rehearsal.Client().Continue(t.Context(), fmt.Sprintf("%x", a.Header().ClusterID)); err != nil {
			t.Fatal(err)
		}
		awaitCondition(t, b.Cluster, "backup-forked", true)
		awaitCondition(t, rehearsal, "backup-forked", true)
		rehearsal.Stop(0)
		_, err = backupstore.Choose(t.Context(), b.place, backupstore.Query{})
		if fork, ok := errors.AsType[*backupstore.ForkError](err); !ok || !fork.IsRelated {
			t.Errorf("a reader gets %v", err)
		}
		time.Sleep(time.Minute)
		if own := b.list().Of(base.Cluster).Archives; len(own) > 3 {
			t.Errorf("the cluster has written %d archives", len(own))
		}
		for _, f := range b.list().Complete() {
			if f.Cluster != base.Cluster {
				if err := b.place.Remove(t.Context(), f); err != nil {
					t.Fatal(err)
				}
			}
		}
		awaitCondition(t, b.Cluster, "backup-forked", false)
		b.await("the newest backup")
	})
}

// Claim: nodes with different keys keep the schedule, settle on one key, and report the difference. A node
// without a key writes no plaintext after an encrypted archive, even if it is the last node that can write.
func TestBackup_DifferentKeys(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		b := &backedUp{t: t, place: backupstore.Directory(t.TempDir())}
		b.Cluster = simtest.StartCluster(t, 3, func(cfg *cluster.Config) {
			cfg.Backup = cluster.Backup{To: b.place, Every: time.Minute, IncrementalEvery: time.Second}
			if cfg.Name != "n3" {
				cfg.Backup.EncryptionKeyFile = filepath.Join(t.TempDir(), "key")
				newKey(t, cfg.Backup.EncryptionKeyFile)
			}
		})
		b.saveFor(40 * time.Second)
		awaitCondition(t, b.Cluster, "backup-key", true)
		settled := len(b.keys())
		b.saveFor(70 * time.Second)
		keys := slices.Compact(b.keys()[settled-1:])
		if archives := len(b.list().Archives); archives > 5 || len(keys) != 1 || keys[0] == "" || len(b.keys()) < settled+30 {
			t.Errorf("%d archives, and the keys %q", archives, b.keys())
		}
		for i := range 2 {
			b.Stop(i)
			b.Configure(i, func(cfg *cluster.Config) { cfg.Backup = cluster.Backup{} })
			b.StartNode(i)
			b.AwaitReady(i)
		}
		settled = len(b.keys())
		b.saveFor(100 * time.Second)
		if keys := b.keys(); len(keys) != settled {
			t.Errorf("the node without a key has written %q", keys[settled:])
		}
	})
}

// Claim: after a rotation the node writes an archive at once, also without increments, and the new key
// alone restores the newest backup. A manual backup needs the location's key.
func TestBackup_Rotation(t *testing.T) {
	testutil.Medium(t)
	for _, every := range []time.Duration{0, time.Second} {
		simtest.Run(t, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "key")
			old := newKey(t, path)
			b := startBackedUp(t, 1, cluster.Backup{Every: time.Minute, IncrementalEvery: every, EncryptionKeyFile: path})
			b.saveFor(10 * time.Second)
			current := newKey(t, path)
			b.Node(0).Reload()
			b.saveFor(5 * time.Second)
			if key, err := backupstore.KeyOf(t.Context(), b.place, b.list().Archives[0]); err != nil || key != current.WriteKey() {
				t.Errorf("the newest archive has the key %q: %v", key, err)
			}
			if every > 0 {
				b.secrets = current
				b.await("an increment that the new key restores")
			}
			for _, secrets := range []encryption.Secrets{nil, old, newKey(t, filepath.Join(t.TempDir(), "other")), current} {
				_, err := backupclient.Backup(t.Context(), b.Client(), b.place, backupclient.BackupOptions{Secrets: secrets})
				if isRight := secrets.WriteKey() == current.WriteKey(); (err == nil) != isRight || err != nil && !strings.Contains(err.Error(), current.WriteKey()) {
					t.Errorf("a manual backup with %v: %v", secrets, err)
				}
			}
		})
	}
}

// Claim: the new key alone restores the newest backup, although the increments that were written during
// the first archive with that key have the old key. The node replaces those increments only once.
func TestBackup_RotationDuringIncrements(t *testing.T) {
	testutil.Medium(t)
	for _, saves := range []time.Duration{time.Second, 30 * time.Second, 120 * time.Second} {
		simtest.Run(t, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "key")
			b := &backedUp{t: t, place: backupstore.Directory(t.TempDir()), secrets: newKey(t, path)}
			var hasData atomic.Bool
			b.Cluster = simtest.StartCluster(t, 1, func(cfg *cluster.Config) {
				cfg.Backup = cluster.Backup{To: slowArchives{b.place, &hasData}, Every: time.Hour, IncrementalEvery: 10 * time.Second, EncryptionKeyFile: path}
			})
			b.save()
			time.Sleep(time.Millisecond) // an attempt that began before the save has failed by then
			hasData.Store(true)
			time.Sleep(3 * time.Minute)
			b.await("the first archive")

			old, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			b.secrets = newKey(t, path, string(old))
			b.Node(0).Reload()
			time.Sleep(10 * time.Second)
			b.saveFor(saves)
			time.Sleep(2 * time.Minute)
			newest := b.await("a backup that the new key restores")
			time.Sleep(30 * time.Second)
			if last := b.list().Complete()[0]; !newest.IsIncrement() || last.Name != newest.Name {
				t.Errorf("%s has all saves, and the newest file is %s", newest.Name, last.Name)
			}
		})
	}
}

// Claim: a chain has the cluster's tokens even if its archive has none.
func TestBackup_ArchiveWithoutTokens(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		b := startBackedUp(t, 1, cluster.Backup{Every: time.Hour, IncrementalEvery: time.Second})
		b.start()
		if _, _, err := b.Client().Access().CreateToken(t.Context(), "root", time.Hour); err != nil {
			t.Fatal(err)
		}
		time.Sleep(3 * time.Second)
		name := backupstore.Name(b.list().Archives[0].Cluster, time.Now())
		if err := backupstore.Write(t.Context(), b.place, name, nil, func(out io.Writer) error {
			_, err := backupclient.Save(t.Context(), withoutTokens{b.Client()}, out, backupclient.SaveOptions{})
			return err
		}); err != nil {
			t.Fatal(err)
		}
		b.save()
		chain, err := backupstore.OpenChain(t.Context(), b.place, b.await("an increment"), nil, increment.Selection{})
		if err != nil {
			t.Fatal(err)
		}
		defer chain.Close()
		if chain.Files[0].Name != name || chain.Summary().Tokens != 1 {
			t.Errorf("%v restore %d tokens", chain.Files, chain.Summary().Tokens)
		}
	})
}

// withoutTokens drops the tokens from an export without a trace.
type withoutTokens struct{ *client.Client }

func (c withoutTokens) ExportAll(
	ctx context.Context, namespace, prefix string, start func(client.ExportStart) error, items func([][]byte) error, opts ...client.ReadOption,
) error {
	return c.Client.ExportAll(ctx, namespace, prefix, func(s client.ExportStart) error {
		s.Access = false
		return start(s)
	}, func(all [][]byte) error {
		return items(slices.DeleteFunc(all, func(encoded []byte) bool {
			item, _ := snapshot.ParseItem(encoded)
			_, isToken := item.(*snapshot.Token)
			return isToken
		}))
	}, opts...)
}

// unreadable is a directory whose files cannot be opened.
type unreadable struct{ backupstore.Directory }

func (unreadable) Open(context.Context, string) (backupstore.Content, error) {
	return nil, errors.New("connection reset")
}

// unreadableFirst is a directory whose first archive cannot be opened.
type unreadableFirst struct{ backupstore.Directory }

func (d unreadableFirst) Open(ctx context.Context, name string) (backupstore.Content, error) {
	if archives, _, err := backupstore.List(ctx, d.Directory, ""); err != nil || archives[len(archives)-1].Name == name {
		return nil, errors.New("input/output error")
	}
	return d.Directory.Open(ctx, name)
}

// Claim: an archive that can never be read does not stop the backups of a node with a key.
func TestBackup_ContinuesAfterUnreadableArchive(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		b, key := &backedUp{t: t, place: backupstore.Directory(t.TempDir())}, filepath.Join(t.TempDir(), "key")
		newKey(t, key)
		b.Cluster = simtest.StartCluster(t, 1, func(cfg *cluster.Config) {
			cfg.Backup = cluster.Backup{To: unreadableFirst{b.place}, Every: 20 * time.Second, EncryptionKeyFile: key}
		})
		b.saveFor(50 * time.Second)
		if l := b.list(); len(l.Archives) != 3 {
			t.Errorf("%+v", l)
		}
	})
}

// Claim: a node keeps a new archive that it cannot read back because of the network.
func TestBackup_KeepsArchiveAfterFailedRead(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		b := &backedUp{t: t, place: backupstore.Directory(t.TempDir())}
		b.Cluster = simtest.StartCluster(t, 1, func(cfg *cluster.Config) {
			cfg.Backup = cluster.Backup{To: unreadable{b.place}, Every: time.Minute}
		})
		time.Sleep(20 * time.Second)
		if l, failures := b.list(), metric(t, b.Node(0), "hawser_backup_failures_total"); len(l.Archives) != 1 || failures == 0 {
			t.Errorf("%v failures, and the files %+v", failures, l)
		}
	})
}
