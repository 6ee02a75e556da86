// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backupclient

import (
	"context"
	"io"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/flowcontrol/stall"
	"github.com/hawserdb/hawser/snapshot"
)

// Saved describes a new archive or increment.
type Saved struct {
	// Start describes the exported state. Size is the file's length before encryption.
	Start client.ExportStart
	Size  int64
	// Summary and SHA256 are zero for an increment.
	Summary snapshot.Summary
	SHA256  hawser.Hash

	// The remaining fields are set only by [Backup]. File is the new file. If Unchanged is set, no file
	// was written, because File already contains all changes.
	File      backupstore.File
	Unchanged bool
	// Base is the archive that a new increment continues, and Length counts the increments after Base.
	Base   backupstore.File
	Length int
}

// SaveOptions configures [Save].
type SaveOptions struct {
	Options
	// Namespace and Prefix select agents, as for client.Client.Export.
	Namespace, Prefix string
	Reads             []client.ReadOption

	// needsAccess makes the save fail if the cluster withholds its tokens and rules.
	needsAccess bool
}

// Save writes an archive to out. The archive is complete only if Save returns no error.
func Save(ctx context.Context, from Exporter, out io.Writer, o SaveOptions) (saved Saved, err error) {
	err = backupstore.Encrypt(out, o.Secrets, func(out io.Writer) error {
		saved, err = o.write(ctx, from, out)
		return err
	})
	return saved, err
}

// write writes the unencrypted archive to out.
func (o SaveOptions) write(ctx context.Context, from Exporter, out io.Writer) (Saved, error) {
	progress := o.begin("saving")
	defer progress.Clear()
	ctx, timer := o.withStall(ctx)
	defer timer.Stop()
	var w *snapshot.Writer
	var start client.ExportStart
	err := from.ExportAll(ctx, o.Namespace, o.Prefix, func(s client.ExportStart) (err error) {
		timer.Reset()
		if start = s; s.AccessWithheld && o.needsAccess {
			return hawser.Errorf(hawser.CodePermissionDenied, "backup", "",
				"a full backup needs the role admin, because a cluster restored from it would otherwise have no tokens and be open to everyone; "+
					"use an administrator's token, or \"hawser snapshot save\" for a copy without tokens")
		}
		w, err = snapshot.NewWriter(out, o.header(s))
		return err
	}, func(items [][]byte) error {
		timer.Pause() // a slow reader of a pipe is not a stalled node
		defer timer.Resume()
		for _, item := range items {
			if err := w.AppendEncoded(item); err != nil {
				return err
			}
		}
		progress.Show(int64(w.Summary().Agents), int64(start.Agents), w.Size()) //nolint:gosec // a number of agents fits in an int64
		return nil
	}, append([]client.ReadOption{client.WithAccess(), client.OnExportProgress(timer.Reset)}, o.Reads...)...)
	if err == nil && w == nil {
		err = &hawser.Error{Code: hawser.CodeInternal, Op: "export", Msg: "the node sent no data"}
	}
	if err != nil {
		return Saved{}, stall.Wrap(ctx, err)
	}
	if err := w.Close(); err != nil {
		return Saved{}, err
	}
	return Saved{Start: start, Size: w.Size(), Summary: w.Summary(), SHA256: w.SHA256()}, nil
}

func (o SaveOptions) header(s client.ExportStart) snapshot.Header {
	h := snapshot.Header{
		Generation: s.Generation, Revision: s.Revision, CreatedAt: s.Time, Namespace: o.Namespace, Prefix: o.Prefix,
		Work: s.Work, Access: s.Access, AccessWithheld: s.AccessWithheld, Position: snapshot.PositionOf(s.Position),
	}
	if s.AccessWithheld { // increments contain tokens only when they change, so no chain may begin here
		h.Position = snapshot.Position{}
	}
	copy(h.ClusterID[:], s.Cluster)
	copy(h.Continues[:], s.Continues)
	return h
}
