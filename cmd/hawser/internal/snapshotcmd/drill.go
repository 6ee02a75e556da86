// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/cmd/hawser/internal/devcmd"
	"github.com/hawserdb/hawser/internal/app/backupclient"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/config"
	"github.com/hawserdb/hawser/internal/increment"
	"github.com/hawserdb/hawser/internal/proc/localcluster"
	"github.com/hawserdb/hawser/snapshot"
)

const flagTextfile = "textfile"

func backupDrillCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "drill", Usage: "restore the newest backup into a temporary cluster, and check it",
		Description: `Starts a node on loopback, restores the archive and its increments into the
node, reads the data back, and compares the two. The node stores its files in $TMPDIR. The drill
removes the node and its files at the end. The exit code is 1 if the archive cannot be
restored completely.

After a recovery, the backup location contains archives of both the old and the new
cluster. The drill uses an archive of the new cluster. If the clusters are unrelated, or
the history has forked, the drill fails unless you choose a cluster with --from-cluster.

Examples:
   hawser backup drill --backup-to /var/backups/hawser
   hawser backup drill --textfile /var/lib/prometheus/node-exporter/hawser.prom`,
		Flags: append([]cli.Flag{
			storeFlag(), untilFlag("restore"), fromClusterFlag("restore"),
			&cli.StringFlag{Name: flagTextfile, Usage: "also write the result to `FILE`, as metrics for the Prometheus node exporter"},
		}, cmdutil.ArchiveKeyFlags()...),
		Action: func(c *cli.Context) error {
			store, err := storeFromFlag(c)
			if err != nil {
				return err
			}
			r, err := newBackupReader(env, c, increment.Selection{})
			if err != nil {
				return err
			}
			start := time.Now()
			view, err := drillNewest(r, store)
			view.OK, view.Seconds = err == nil, time.Since(start).Seconds()
			if err != nil {
				view.Error = err.Error()
			}
			if path := config.ExpandHome(c.String(flagTextfile)); path != "" && c.Err() == nil {
				err = errors.Join(err, writeTextfile(path, view.metrics(start)))
			}
			if cmdutil.WantsJSON(c) {
				return errors.Join(env.WriteJSON(view), err)
			}
			if err != nil {
				return err
			}
			return env.Printf("restored %s with %s from %s in %.1f s, as of %s: the restore is complete\n",
				agentCount(view.Agents, view.Deleted), contentText(view.summary), view.Archive, view.Seconds, cmdutil.FormatTime(view.StateTime))
		},
	}
}

// DrillView is the JSON form of the result of a restore drill.
type DrillView struct {
	Archive string `json:"archive"`
	// Begun is when the backup started. StateTime is when the cluster had the restored state.
	Begun     time.Time `json:"begun"`
	StateTime time.Time `json:"state_time"`
	OK        bool      `json:"ok"`
	Seconds   float64   `json:"seconds"`
	Agents    uint64    `json:"agents"`
	Deleted   uint64    `json:"deleted"`
	Versions  uint64    `json:"versions"`
	// Error is the reason why OK is false.
	Error string `json:"error"`

	summary snapshot.Summary
}

// metrics formats the result for the textfile collector of the Prometheus node exporter.
func (v DrillView) metrics(at time.Time) string {
	var text strings.Builder
	gauge := func(name, help string, value float64) {
		name = "hawser_backup_drill_" + name
		fmt.Fprintf(&text, "# HELP %[1]s %[2]s\n# TYPE %[1]s gauge\n%[1]s %[3]g\n", name, help, value)
	}
	ok := 0.0
	if v.OK {
		ok = 1
	}
	gauge("success", "1 if the last drill restored the newest archive, 0 otherwise.", ok)
	gauge("seconds", "Duration of the last drill in seconds.", v.Seconds)
	gauge("timestamp_seconds", "Start time of the last drill in Unix seconds.", float64(at.Unix()))
	gauge("archive_timestamp_seconds", "Start time of the tested backup in Unix seconds, or 0 if there was no archive.", max(0, float64(v.Begun.Unix())))
	return text.String()
}

// writeTextfile replaces a file atomically, so that no reader sees partial content. The file is
// world-readable, because the node exporter runs as another user.
func writeTextfile(path, text string) error {
	if err := cmdutil.ReplaceFile(path, []byte(text), 0o644); err != nil {
		return fmt.Errorf("--%s: %w", flagTextfile, err)
	}
	return nil
}

// drillNewest test-restores the newest backup in the store, even if that backup is damaged.
func drillNewest(r backupReader, store backupstore.Place) (view DrillView, err error) {
	r.query.Cluster = cmp.Or(r.query.Cluster, r.c.String(cmdutil.FlagCluster))
	newest, err := r.choose(store)
	if err != nil {
		return view, err
	}
	view.Archive, view.Begun = newest.Name, newest.At
	o, err := r.openFile(store, newest)
	if err != nil {
		return view, err
	}
	defer o.close()
	warnIfEmpty(r.env, o.Archive)
	s := o.Summary()
	view.Agents, view.Deleted, view.Versions, view.summary, view.StateTime = s.Agents, s.Deleted, s.Versions, s, o.Header().StateTime()
	if r.noteLackingAccess(o) {
		return view, fmt.Errorf("%s omits the cluster's tokens and rules; run \"hawser backup now\" as an administrator", newest.Name)
	}
	return view, testRestore(r.env, r.c, o.Archive)
}

// testRestore restores an archive into a temporary cluster, which compares the result with the archive.
func testRestore(env *cmdutil.Env, c *cli.Context, a *snapshot.Archive) (err error) {
	dir, err := os.MkdirTemp("", "hawser-drill-")
	if err != nil {
		return cmdutil.WithHint(err, "set TMPDIR to a writable directory with enough space for the restored data")
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	nodes, err := localcluster.PlanFree(dir, 1)
	if err != nil {
		return err
	}
	local, err := devcmd.NewLocalCluster(dir, nodes, append(devcmd.OwnUserArguments(c.Context), cmdutil.KeyArguments(c)...)...)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, devcmd.StopLocalCluster(c.Context, local)) }()
	if err := devcmd.StartLocalCluster(c.Context, local); err != nil {
		return err
	}
	conn, err := client.Dial(client.Config{Endpoints: local.Endpoints(), Logger: cmdutil.NoLog()})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, conn.Close()) }()
	restored, err := backupclient.Restore(c.Context, conn, a, backupclient.RestoreOptions{Options: displayOptions(env), KeepOpen: true})
	if err == nil && !restored.IsCompared {
		err = errors.New("the temporary node has completed the restore without a comparison")
	}
	return err
}
