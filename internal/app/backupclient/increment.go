// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backupclient

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/flowcontrol/stall"
	"github.com/hawserdb/hawser/internal/increment"
	"github.com/hawserdb/hawser/internal/storage/encryption"
	"github.com/hawserdb/hawser/snapshot"
)

// increment writes an increment that continues the cluster's newest chain. If the chain cannot be
// continued, it notes the reason and returns a zero result.
func (b *backup) increment(ctx context.Context) (saved Saved, err error) {
	tip, err := b.findTip(ctx)
	if err != nil {
		return saved, err
	}
	reason := whyFull(tip, b.Secrets)
	if reason == "" {
		if saved, err = b.writeIncrement(ctx, tip); err != nil {
			return Saved{}, fmt.Errorf("save an increment: %w", err)
		}
		reason = "the cluster cannot send the changes since " + tip.Last.Name
	}
	if saved.File.Name == "" {
		b.notef("writing a full archive, because %s", reason)
	}
	return saved, nil
}

// findTip returns the last backup of the cluster's newest chain. It skips damaged increments at the end
// of the chain, so that the next increment replaces them.
func (b *backup) findTip(ctx context.Context) (backupstore.Tip, error) {
	for l := b.listing.Of(b.cluster); ; {
		tip, err := backupstore.FindTip(ctx, b.place, l, b.now, backupstore.Tip{}, func(context.Context) (encryption.Secrets, error) { return b.Secrets, nil })
		if err != nil || !tip.Last.IsIncrement() {
			return tip, err
		}
		if err := backupstore.VerifyIncrement(ctx, b.place, tip.Last, b.Secrets); !errors.Is(err, hawser.ErrCorrupt) {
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
	case tip.Header().AccessWithheld || !tip.Header().Whole():
		return tip.Base.Name + " does not contain all of the cluster's data"
	case tip.Position.Offset == 0:
		return tip.Base.Name + " was written by an older release, or before the cluster's upgrade was finished"
	case !tip.HasKey(secrets):
		return tip.Base.Name + " is not encrypted with this key"
	case tip.Length >= backupstore.LongChain:
		return fmt.Sprintf("%d increments already follow %s", tip.Length, tip.Base.Name)
	}
	return ""
}

// writeIncrement writes an increment with the changes since tip. The result is zero if the node can
// provide only a full export.
func (b *backup) writeIncrement(ctx context.Context, tip backupstore.Tip) (Saved, error) {
	saved := Saved{Base: tip.Base, Length: tip.Length + 1}
	next, stop := iter.Pull2(func(yield func([][]byte, error) bool) {
		ctx, timer := b.withStall(ctx)
		defer timer.Stop()
		pass := func(pieces [][]byte) error {
			timer.Pause() // the location limits the time of its own writes
			defer timer.Resume()
			if !yield(pieces, nil) {
				return errStop
			}
			return nil
		}
		err := b.conn.ExportAll(ctx, "", "", func(s client.ExportStart) error {
			saved.Start = s
			return pass(nil)
		}, pass, client.ChangesSince(tip.Position.Bytes()))
		if err != nil && !errors.Is(err, errStop) {
			yield(nil, stall.Wrap(ctx, err))
		}
	})
	defer stop()
	if _, err, _ := next(); err != nil || !saved.Start.Incremental {
		return Saved{}, err
	}
	h := increment.Header{CreatedAt: saved.Start.Time, From: tip.Position, To: snapshot.PositionOf(saved.Start.Position)}
	copy(h.ClusterID[:], saved.Start.Cluster)
	if h.To == h.From {
		return Saved{Start: saved.Start, File: tip.Last, Size: tip.Last.Size, Unchanged: true}, nil
	}
	saved.File = backupstore.IncrementOf(h)
	err := backupstore.Write(ctx, b.place, saved.File.Name, b.Secrets, func(out io.Writer) error {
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
