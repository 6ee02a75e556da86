// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"bytes"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/app/backupclient"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
	"github.com/hawserdb/hawser/snapshot"
)

// A cluster that waits for a restore writes no archive, on schedule or on request. Another empty
// cluster does.
func TestBackup_AwaitingRestore(t *testing.T) {
	aged.Exempt(t, "the cluster must still await its first restore")
	for _, awaits := range []bool{true, false} {
		simtest.Run(t, func(t *testing.T) {
			store := backupstore.Directory(t.TempDir())
			c := simtest.StartCluster(t, 1, hawsertest.WithConfig(func(cfg *cluster.Config) {
				cfg.AwaitArchive, cfg.Backup = awaits, cluster.Backup{To: store, Every: time.Second}
			}))
			_, err := backupclient.Backup(t.Context(), c.Client(), backupstore.Directory(t.TempDir()), backupclient.BackupOptions{})
			if (err != nil) != awaits || awaits && hawser.ReasonOf(err) != hawser.ReasonAwaitsArchive {
				t.Errorf("awaits %v: backup now: %v", awaits, err)
			}
			time.Sleep(3 * time.Second) // virtual time
			if files, _, err := backupstore.List(t.Context(), store, ""); err != nil || (len(files) == 0) != awaits {
				t.Errorf("awaits %v: scheduled archives %v, %v", awaits, files, err)
			}
		})
	}
}

// The drill skips a newer empty archive of another cluster, and reports that.
func TestChoose_SkipsEmpty(t *testing.T) {
	store := backupstore.Directory(t.TempDir())
	write := func(id byte, revision hawser.Revision, age time.Duration) string {
		h := snapshot.Header{ClusterID: [16]byte{id}, Generation: 1, Revision: revision, CreatedAt: time.Now().Add(-age)}
		name := backupstore.Name(backupstore.ClusterOf(h.ClusterID), h.CreatedAt)
		cmdtest.NoError(t, backupstore.Write(t.Context(), store, name, nil, func(f io.Writer) error {
			w, err := snapshot.NewWriter(f, h)
			if err != nil {
				return err
			}
			return w.Close()
		}))
		return name
	}
	full, empty := write(1, 42, time.Hour), write(2, 0, time.Minute)
	var stderr bytes.Buffer
	got, err := backupReader{env: &cmdutil.Env{Stderr: &stderr}, c: &cli.Context{Context: t.Context()}}.choose(store)
	if err != nil || got.Name != full || !strings.Contains(stderr.String(), empty) {
		t.Errorf("chose %s, %v; stderr %q", got.Name, err, stderr.String())
	}
	files, _, err := backupstore.List(t.Context(), store, "")
	cmdtest.NoError(t, err)
	for _, f := range files {
		if got := isEmptyArchive(t.Context(), store, f); got != (f.Name == empty) {
			t.Errorf("%s: isEmptyArchive = %v", f.Name, got)
		}
	}
}
