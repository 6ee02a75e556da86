// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package snapshotcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/increment"
	"github.com/hawserdb/hawser/internal/storage/encryption"
	"github.com/hawserdb/hawser/snapshot"
)

const flagIncremental = "incremental"

// saveIncrement writes an incremental archive that continues the newest chain of archives in store,
// and prints the result. If the chain cannot be continued, it prints the reason and returns false.
func saveIncrement(env *cmdutil.Env, c *cli.Context, job saveJob, conn *client.Client, store backupstore.Place) (done bool, err error) {
	tip, err := findTip(c.Context, conn, store, job.secrets)
	if err != nil {
		return false, err
	}
	var saved SavedView
	reason := whyFull(tip, job.secrets)
	if reason == "" {
		if saved, err = job.writeIncrement(c.Context, conn, store, tip); err != nil {
			return false, fmt.Errorf("save an increment: %w", err)
		}
		reason = "the cluster cannot send the changes since " + tip.Last.Name
	}
	switch {
	case saved.File == "":
		cmdutil.Notef(env.Stderr, "hawser: writing a full archive, because %s\n", reason)
		return false, nil
	case saved.Unchanged:
		return true, env.Result(c, saved, "nothing has changed since %s\n", cmdutil.Escape(saved.File))
	}
	return true, env.Result(c, saved, "saved the changes up to revision %d to %s: %d bytes, increment %d after %s\n",
		saved.Revision, cmdutil.Escape(saved.File), saved.Size, tip.Length+1, tip.Base.Name)
}

// findTip returns the last backup of the newest chain that store holds for this cluster. A chain is
// a full archive followed by its increments. findTip skips damaged increments at the end of the
// chain, so that the next increment replaces them.
func findTip(ctx context.Context, conn *client.Client, store backupstore.Place, secrets encryption.Secrets) (backupstore.Tip, error) {
	status, err := conn.Cluster().Status(ctx)
	if err != nil {
		return backupstore.Tip{}, err
	}
	l, err := backupstore.ListAll(ctx, store, status.ClusterID[:min(len(status.ClusterID), 8)], time.Time{})
	if err != nil {
		return backupstore.Tip{}, err
	}
	for {
		tip, err := backupstore.FindTip(ctx, store, l, status.MachineTime, backupstore.Tip{}, func(context.Context) (encryption.Secrets, error) { return secrets, nil })
		if len(secrets) == 0 && errors.Is(tip.Unreadable, encryption.ErrLocked) { // never continue encrypted backups without encryption
			return tip, tip.Unreadable
		}
		if err != nil || !tip.Last.IsIncrement() {
			return tip, err
		}
		if err := backupstore.VerifyIncrement(ctx, store, tip.Last, secrets); !errors.Is(err, hawser.ErrCorrupt) {
			return tip, err
		}
		l.Increments = slices.DeleteFunc(l.Increments, func(f backupstore.File) bool { return f.Name == tip.Last.Name })
	}
}

// whyFull returns the reason why no increment can follow tip, or "" if one can.
func whyFull(tip backupstore.Tip, secrets encryption.Secrets) string {
	switch {
	case tip.Base.Name == "":
		return "the location has no archive of this cluster"
	case tip.Unreadable != nil:
		return "the newest archive cannot be read: " + tip.Unreadable.Error()
	case tip.Position.Offset == 0:
		return tip.Base.Name + " was written by an older release, or before the cluster's upgrade was finished"
	case !tip.HasKey(secrets):
		return tip.Base.Name + " is not encrypted with this key"
	case tip.Length >= backupstore.LongChain:
		return fmt.Sprintf("%d increments already follow %s", tip.Length, tip.Base.Name)
	}
	return ""
}

// writeIncrement writes to store an increment with the changes since the backup tip. The result is
// zero if the node can provide only a full export.
func (j saveJob) writeIncrement(ctx context.Context, from exporter, store backupstore.Place, tip backupstore.Tip) (SavedView, error) {
	ctx, timer := cmdutil.WithStallTimeout(ctx, j.stall)
	defer timer.Stop()
	var start client.ExportStart
	next, stop := iter.Pull2(func(yield func([][]byte, error) bool) {
		pass := func(pieces [][]byte) error {
			if timer.Reset(); !yield(pieces, nil) {
				return errStop
			}
			return nil
		}
		err := from.ExportAll(ctx, "", "", func(s client.ExportStart) error {
			start = s
			return pass(nil)
		}, pass, client.ChangesSince(tip.Position.Bytes()))
		if err != nil && !errors.Is(err, errStop) {
			yield(nil, cmdutil.WrapStalled(ctx, err))
		}
	})
	defer stop()
	if _, err, _ := next(); err != nil || !start.Incremental {
		return SavedView{}, err
	}
	h := increment.Header{CreatedAt: start.Time, From: tip.Position, To: snapshot.PositionOf(start.Position)}
	copy(h.ClusterID[:], start.Cluster)
	saved := SavedView{Generation: uint64(start.Generation), Revision: uint64(start.Revision), Incremental: true}
	if len(j.secrets) > 0 {
		saved.EncryptionKey = j.secrets[0].ID()
	}
	if h.To == h.From {
		saved.File, saved.Size, saved.Incremental, saved.Unchanged = addressOf(store, tip.Last), tip.Last.Size, tip.Last.IsIncrement(), true
		return saved, nil
	}
	f := backupstore.IncrementOf(h)
	saved.File = addressOf(store, f)
	err := backupstore.Write(ctx, store, f.Name, j.secrets, func(out io.Writer) error {
		for {
			pieces, err, more := next()
			if !more || err != nil {
				return err
			}
			n, err := out.Write(slices.Concat(pieces...))
			if saved.Size += int64(n); err != nil {
				return err
			}
		}
	})
	return saved, err
}

// afterGaps returns the names of the increments in l that continue neither another increment nor a
// full archive of their cluster.
func afterGaps(ctx context.Context, store backupstore.Place, l backupstore.Listing) map[string]bool {
	gaps, last := map[string]bool{}, map[string]backupstore.File{}
	for _, f := range slices.Backward(l.Increments) {
		previous := last[f.Cluster]
		gaps[f.Name] = f.From > previous.To && !slices.ContainsFunc(l.Archives, func(a backupstore.File) bool {
			// A purge may change the date of an archive by a second.
			isBetween := !a.At.Before(previous.At.Add(-time.Second)) && !a.At.After(f.At.Add(time.Second))
			return a.Cluster == f.Cluster && isBetween && mayContinue(ctx, store, a, f)
		})
		last[f.Cluster] = f
	}
	return gaps
}

// mayContinue reports whether the increment f can follow the archive a without a gap. It returns
// true if the archive cannot be opened, for example because it is encrypted.
func mayContinue(ctx context.Context, store backupstore.Place, a, f backupstore.File) bool {
	h, err := backupstore.ArchiveHeader(ctx, store, a, nil)
	return err != nil || h.Position.Offset >= f.From
}
