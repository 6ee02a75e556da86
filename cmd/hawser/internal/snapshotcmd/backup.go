// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/backupstore"
)

// BackupCommand returns the "hawser backup" command.
func BackupCommand(env *cmdutil.Env) *cli.Command {
	return cmdutil.Group("backup", "list, create and test the backups of a cluster",
		cmdutil.Offline(backupListCommand(env)), backupNowCommand(env), cmdutil.Offline(backupDrillCommand(env), cmdutil.FlagCluster))
}

func backupListCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "list", Usage: "list the archives and increments, newest first",
		Description: `Needs no key and no cluster. Marks recent unencrypted archives that are empty,
and increments that follow a gap.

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
			complete, gaps := l.Archives, afterGaps(c.Context, store, l)
			for _, f := range slices.Concat(l.Unfinished, l.UnfinishedIncrements, slices.SortedFunc(slices.Values(slices.Concat(complete, l.Increments)), backupstore.NewestFirst)) {
				views = append(views, BackupView{f.Name, f.Cluster, f.At, f.Size, f.Unfinished == "", f.IsIncrement(), gaps[f.Name]})
			}
			empty := map[string]bool{}
			for _, f := range complete[:min(len(complete), maxEmptyChecks)] {
				empty[f.Name] = !cmdutil.WantsJSON(c) && isEmptyArchive(c.Context, store, f)
			}
			t := cmdutil.NewTable("BEGUN", "AGE", "SIZE", "CLUSTER", "NAME")
			for _, v := range views {
				name := v.Name
				if !v.Complete {
					name += " (unfinished)"
				}
				if v.AfterGap {
					name += " (an earlier backup is missing)"
				}
				if empty[v.Name] {
					name += " (empty)"
				}
				if future, _ := backupstore.SplitAt([]backupstore.File{{At: v.Begun}}, time.Now()); len(future) > 0 {
					name += " (dated in the future)"
				}
				t.Add(v.Begun.Format(time.RFC3339), cmdutil.FormatAge(truncateAge(max(0, time.Since(v.Begun)))), cmdutil.FormatBytes(v.Size), v.Cluster, name)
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
}

// ClockLevel is the first feature level at which every node reports the current cluster time in its
// status.
const ClockLevel = 3

func backupNowCommand(env *cmdutil.Env) *cli.Command {
	return &cli.Command{
		Name: "now", Usage: "write an archive now, in addition to the scheduled archives",
		Description: `The archive is treated like a scheduled archive: it is named in the same way,
counts as the newest, and is removed when it expires. --timeout limits the time without
data from the cluster (default for this command: 1m).

With --incremental, the command writes only the changes since the newest backup in the
location. If that backup cannot be continued, it writes a full archive and prints the reason.

Examples:
   hawser backup now --backup-to /var/backups/hawser
   hawser backup now --backup-to /var/backups/hawser --incremental
   hawser backup now --encryption-key-file /etc/hawser/encryption.key`,
		Flags: append([]cli.Flag{
			storeFlag(), &cli.BoolFlag{Name: flagIncremental, Usage: "write only the changes since the newest backup"},
		}, cmdutil.EncryptionFlags("encrypts the archive")...),
		Action: func(c *cli.Context) error {
			store, err := storeFromFlag(c)
			if err != nil {
				return err
			}
			job := saveJob{stall: stallTimeout(c), bar: env.NewProgressBar("saving")}
			if job.secrets, err = cmdutil.ReadKeys(c); err != nil {
				return err
			}
			return cmdutil.WithoutTimeout(c, func(conn *client.Client) error {
				if c.Bool(flagIncremental) {
					if done, err := saveIncrement(env, c, job, conn, store); done || err != nil {
						return err
					}
				}
				saved, err := job.runTo(c.Context, conn, store)
				if err != nil {
					return err
				}
				return printSaved(env, c, saved)
			})
		},
	}
}

// runTo writes an archive to a backup store.
func (j saveJob) runTo(ctx context.Context, from *client.Client, store backupstore.Place) (SavedView, error) {
	status, err := from.Cluster().Status(ctx)
	if err != nil {
		return SavedView{}, err
	}
	id, err := hex.DecodeString(status.ClusterID)
	if err != nil || len(id) != 16 {
		return SavedView{}, fmt.Errorf("the node does not belong to a cluster yet (cluster ID %q)", status.ClusterID)
	}
	if status.Revision == 0 {
		if err := checkNotAwaitingRestore(ctx, from); err != nil {
			return SavedView{}, err
		}
	}
	at := status.MachineTime
	if status.FeatureLevel < ClockLevel { // below this feature level, followers report the time of the last log entry instead of the current time
		at = time.Now()
	}
	name := backupstore.Name(backupstore.ClusterOf([16]byte(id)), at)
	j.path = store.String() + "/" + name
	var saved SavedView
	err = backupstore.Write(ctx, store, name, j.secrets, func(f io.Writer) (err error) {
		saved, err = j.write(ctx, from, f)
		return err
	})
	if err != nil {
		return SavedView{}, fmt.Errorf("save an archive: %w", err)
	}
	return saved, nil
}

// awaitProbeTimeout limits the retries of the read in checkNotAwaitingRestore.
const awaitProbeTimeout = 3 * time.Second

// checkNotAwaitingRestore returns an error if the cluster waits for a restore, because its empty
// archive would become the newest one. Such a cluster rejects every read of an agent.
func checkNotAwaitingRestore(ctx context.Context, conn *client.Client) error {
	ctx, cancel := context.WithTimeout(ctx, awaitProbeTimeout)
	defer cancel()
	_, err := conn.Agent("backup").Show(ctx)
	if err != nil && (ctx.Err() != nil || errors.Is(err, hawser.ErrUnavailable)) {
		return fmt.Errorf("no archive was written, because the cluster is empty and does not serve clients: %w", err)
	}
	return nil
}

// maxEmptyBytes is an upper bound for the size of an archive without agents. maxEmptyChecks is the
// max number of archives that "backup list" opens to check whether they are empty.
const maxEmptyBytes, maxEmptyChecks = 16 << 10, 10

// isEmptyArchive reports whether f can be opened without a key, and comes from a cluster that had
// never stored any data.
func isEmptyArchive(ctx context.Context, store backupstore.Place, f backupstore.File) bool {
	return f.Size <= maxEmptyBytes && candidateOf(ctx, store, []backupstore.File{f}, nil).isEmpty()
}

// storeFlag returns the --backup-to flag of the backup commands.
func storeFlag() cli.Flag {
	return &cli.StringFlag{Name: cmdutil.FlagBackupTo, Usage: "`PLACE` of the archives, as in the nodes' --backup-to"}
}

// storeFromFlag returns the backup store in --backup-to, which is required.
func storeFromFlag(c *cli.Context) (backupstore.Place, error) {
	store, err := cmdutil.OpenBackupStore(c.String(cmdutil.FlagBackupTo))
	if err == nil && store == nil {
		err = cmdutil.UsageErrorf("--%s is required: specify the directory or bucket of the archives", cmdutil.FlagBackupTo)
	}
	if dir, ok := store.(backupstore.Directory); ok {
		store = ownedDirectory{dir}
	}
	return store, err
}
