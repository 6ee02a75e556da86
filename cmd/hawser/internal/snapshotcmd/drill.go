// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/cmd/hawser/internal/devcmd"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/config"
	"github.com/hawserdb/hawser/internal/increment"
	"github.com/hawserdb/hawser/internal/proc/localcluster"
	"github.com/hawserdb/hawser/internal/storage/encryption"
	"github.com/hawserdb/hawser/snapshot"
)

const flagTextfile = "textfile"

func backupDrillCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "drill", Usage: "restore the newest backup into a temporary cluster, and check it",
		Description: `Starts a node on loopback, restores the archive and its increments into the
node, saves a new archive, and compares the two. The node stores its files in $TMPDIR. The drill
removes the node and its files at the end. The exit code is 1 if the archive cannot be
restored completely.

After a recovery, the backup location contains archives of both the old and the new
cluster. The drill uses an archive of the new cluster. If the clusters are unrelated,
choose one with --cluster.

Examples:
   hawser backup drill --backup-to /var/backups/hawser
   hawser backup drill --textfile /var/lib/prometheus/node-exporter/hawser.prom`,
		Flags: append([]cli.Flag{
			storeFlag(), untilFlag("restore"),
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
			return env.Printf("restored %s with %s from %s in %.1f s: the restore is complete\n",
				agentCount(view.Agents, view.Deleted), contentText(view.summary), view.Archive, view.Seconds)
		},
	}
}

// DrillView is the JSON form of the result of a restore drill.
type DrillView struct {
	Archive string `json:"archive"`
	// Begun is when the backup started.
	Begun    time.Time `json:"begun"`
	OK       bool      `json:"ok"`
	Seconds  float64   `json:"seconds"`
	Agents   uint64    `json:"agents"`
	Deleted  uint64    `json:"deleted"`
	Versions uint64    `json:"versions"`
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
	newest, err := r.newest(store, r.c.String(cmdutil.FlagCluster))
	if err != nil {
		return view, err
	}
	view.Archive, view.Begun = newest.Name, newest.At
	a, closeFile, err := r.openFile(store, newest)
	if err != nil {
		return view, err
	}
	defer closeFile()
	warnIfEmpty(r.env, a)
	s := a.Summary()
	view.Agents, view.Deleted, view.Versions, view.summary = s.Agents, s.Deleted, s.Versions, s
	return view, testRestore(r.env, r.c, a, r.secrets)
}

// testRestore restores an archive into a temporary cluster, and compares the result with the
// archive.
func testRestore(env *cmdutil.Env, c *cli.Context, a *snapshot.Archive, secrets encryption.Secrets) (err error) {
	report, err := verifyArchive(c.Context, env, a)
	if err == nil {
		err = report.Err()
	}
	if err != nil {
		return err
	}
	access, err := a.Access()
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "hawser-drill-")
	if err != nil {
		return cmdutil.WithHint(err, "set TMPDIR to a writable directory with enough space for the restored data")
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	nodes, err := localcluster.PlanFree(dir, 1)
	if err != nil {
		return err
	}
	local, err := devcmd.NewLocalCluster(dir, nodes, cmdutil.KeyArguments(c)...)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, devcmd.StopLocalCluster(c.Context, local)) }()
	if err := devcmd.StartLocalCluster(c.Context, local); err != nil {
		return err
	}
	conn, err := client.Dial(client.Config{Endpoints: local.Endpoints()})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, conn.Close()) }()
	if err := importArchive(c.Context, env, a, access, conn, DefaultStallTimeout); err != nil {
		return err
	}
	return compareCopy(c.Context, a, conn, saveJob{path: filepath.Join(dir, "copy.hawser"), secrets: secrets, stall: DefaultStallTimeout, bar: env.NewProgressBar("comparing")})
}

// compareCopy saves a new archive from the cluster, and compares it with a.
func compareCopy(ctx context.Context, a *snapshot.Archive, conn *client.Client, job saveJob) error {
	if _, err := job.run(ctx, conn); err != nil {
		return err
	}
	restored, closeCopy, err := OpenArchive(ctx, job.path, job.secrets)
	if err != nil {
		return err
	}
	defer closeCopy()
	differ, first := 0, ""
	for change, err := range snapshot.Diff(a, restored) {
		if err != nil {
			return err
		}
		if differ++; differ == 1 {
			first = change.ID.String() + " was " + viewChange(change).Change
		}
	}
	if differ > 0 {
		return fmt.Errorf("the restored data differs from the archive for %s; %s", cmdutil.Plural(uint64(differ), "agent"), first)
	}
	want, wantErr := a.Access()
	got, gotErr := restored.Access()
	if err := errors.Join(wantErr, gotErr); err != nil {
		return err
	}
	return errors.Join(compareWork(a.Summary(), restored.Summary()), compareAccess(want, got, time.Now()))
}

// compareAccess returns an error if the rules or the unexpired tokens differ. It ignores the
// Enforced field, because the drill's node never enables access control.
func compareAccess(want, got snapshot.Access, now time.Time) error {
	expired := func(t snapshot.Token) bool { return t.Expires != 0 && t.Expires <= now.Add(time.Minute).UnixNano() }
	want.Tokens, got.Tokens = slices.DeleteFunc(want.Tokens, expired), slices.DeleteFunc(got.Tokens, expired)
	if want.Enforced = got.Enforced; !want.Equal(got) {
		return fmt.Errorf("the restored tokens and rules (%d and %d) differ from those of the archive (%d and %d)",
			len(got.Tokens), len(got.Rules), len(want.Tokens), len(want.Rules))
	}
	return nil
}

// compareWork returns an error if the numbers of messages, effects or cuts differ. It ignores
// transactions, because the restored cluster removes finished transactions as soon as it starts.
func compareWork(want, got snapshot.Summary) error {
	want.Transactions, got.Transactions = 0, 0
	if want.Messages != got.Messages || want.Effects != got.Effects || want.Cuts != got.Cuts {
		return fmt.Errorf("the archive contains %s, but the restored cluster contains %s", contentText(want), contentText(got))
	}
	return nil
}

// candidate is the newest archive of one cluster, which the drill may choose to restore. Its header
// is zero if the archive cannot be opened.
type candidate struct {
	backupstore.File
	header snapshot.Header
}

// isEmpty reports whether the archive comes from a cluster that had never stored any data.
func (c candidate) isEmpty() bool { return c.header.Generation != 0 && c.header.Revision == 0 }

var errNoArchive = errors.New("contains no archive of the cluster")

// chooseArchive returns the newest archive of the cluster with the given ID. If id is "", the store
// must contain archives of exactly one cluster, not counting clusters that another cluster has
// replaced. Clusters without data count only if there are no others.
func chooseArchive(ctx context.Context, env *cmdutil.Env, store backupstore.Place, id string, secrets encryption.Secrets) (backupstore.File, error) {
	l, err := backupstore.ListAll(ctx, store, "", time.Time{})
	if err != nil {
		return backupstore.File{}, err
	}
	byCluster := map[string][]backupstore.File{}
	for _, f := range l.Archives {
		byCluster[f.Cluster] = append(byCluster[f.Cluster], f)
	}
	clusters := slices.Sorted(maps.Keys(byCluster))
	newest, successor, isEmpty := map[string]backupstore.File{}, map[string]string{}, map[string]bool{}
	for _, cluster := range clusters {
		found := candidateOf(ctx, store, byCluster[cluster], secrets)
		newest[cluster], isEmpty[cluster] = found.File, found.isEmpty() && !hasDataInIncrements(ctx, store, l, cluster, secrets)
		if found.header.Continues != [16]byte{} {
			successor[backupstore.ClusterOf(found.header.Continues)] = cluster
		}
	}
	if id != "" {
		i := slices.IndexFunc(clusters, func(cluster string) bool { return strings.HasPrefix(id, cluster) })
		if i < 0 {
			return backupstore.File{}, fmt.Errorf("%s %w", store, errNoArchive)
		}
		if next := successor[clusters[i]]; next != "" {
			cmdutil.Notef(env.Stderr, "hawser: cluster %s has replaced cluster %s, which wrote this backup; for a drill of the new cluster, change --%s\n", next, clusters[i], cmdutil.FlagCluster)
		}
		return newest[clusters[i]], nil
	}
	clusters = slices.DeleteFunc(clusters, func(cluster string) bool { return successor[cluster] != "" })
	if slices.ContainsFunc(clusters, func(cluster string) bool { return !isEmpty[cluster] }) {
		clusters = slices.DeleteFunc(clusters, func(cluster string) bool {
			if isEmpty[cluster] {
				cmdutil.Notef(env.Stderr, "hawser: ignoring the empty archive %s\n", newest[cluster].Name)
			}
			return isEmpty[cluster]
		})
	}
	switch len(clusters) {
	case 0:
		return backupstore.File{}, fmt.Errorf("%s %w", store, errNoArchive)
	case 1:
		return newest[clusters[0]], nil
	}
	return backupstore.File{}, cmdutil.UsageErrorf("%s contains archives of several clusters, such as %s and %s; specify one of the files, or --%s ID for a drill", store, clusters[0], clusters[1], cmdutil.FlagCluster)
}

// hasDataInIncrements reports whether the newest increment of a cluster may contain data. The first
// archive of a new cluster is empty, so all of its data is in increments until the second archive.
func hasDataInIncrements(ctx context.Context, store backupstore.Place, l backupstore.Listing, cluster string, secrets encryption.Secrets) bool {
	i := slices.IndexFunc(l.Increments, func(f backupstore.File) bool { return f.Cluster == cluster })
	if i < 0 {
		return false
	}
	h, err := backupstore.IncrementHeader(ctx, store, l.Increments[i], secrets)
	return err != nil || h.Revision > 0
}

// candidateOf returns the newest of one cluster's archives. If some archives are dated in the
// future, either the writer's clock or the local clock is wrong. In that case candidateOf compares
// the archives' revisions instead of their dates.
func candidateOf(ctx context.Context, store backupstore.Place, files []backupstore.File, secrets encryption.Secrets) candidate {
	open := func(f backupstore.File) candidate {
		a, done, err := backupstore.Open(ctx, store, f.Name, secrets)
		if err != nil {
			return candidate{File: f} // the drill reports the error later, if it chooses this archive
		}
		defer func() { _ = done() }() // the archive was only read, so a close error is harmless
		return candidate{f, a.Header()}
	}
	first := open(files[0])
	if future, past := backupstore.SplitAt(files, time.Now()); len(future) > 0 && len(past) > 0 {
		if other := open(past[0]); other.header.Generation == 0 || other.header.Revision >= first.header.Revision {
			return other
		}
	}
	return first
}
