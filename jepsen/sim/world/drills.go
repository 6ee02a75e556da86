// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package world

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/backupclient"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/jepsen/sim/bucket"
	"github.com/hawserdb/hawser/jepsen/sim/reference"
	"github.com/hawserdb/hawser/snapshot"
)

// drillOptions configures a drill. The zero value reads the newest backup.
type drillOptions struct {
	name   string
	until  time.Time
	verify bool
	// purged is an agent that the backups may lack, or zero.
	purged hawser.AgentID
}

// drillOften drills at random times, and at the start of each fault of the bucket, until ctx is done.
// During a fault, it sometimes purges an agent instead.
func (w *world) drillOften(ctx context.Context) {
	rng := rand.New(rand.NewPCG(w.Seed, 4+w.number<<32))
	for {
		select {
		case <-ctx.Done():
			return
		case f := <-w.location.failing:
			if rng.IntN(3) == 0 {
				w.purgeByHand(ctx, f, rng)
				continue
			}
		case <-time.After(between(rng, 0, 3*archiveEvery)):
		}
		o := drillOptions{verify: rng.IntN(3) == 0}
		if files := w.restorableFiles(); len(files) > 0 && rng.IntN(2) == 0 {
			if f := pick(rng, files...); rng.IntN(2) == 0 {
				o.name = f.Name
			} else {
				o.until = f.At
			}
		}
		w.drill(ctx, w.location, o)
	}
}

// sourceFiles returns the backups of the source cluster in l, oldest first.
func (w *world) sourceFiles(l *location) []backupstore.File {
	return slices.DeleteFunc(parseNames(l.Names()), func(f backupstore.File) bool { return f.Cluster != shortID(w.backups.source) })
}

func isArchive(f backupstore.File) bool { return !f.IsIncrement() }

// restorableFiles returns the source cluster's backups that are clearly later than its oldest archive.
func (w *world) restorableFiles() []backupstore.File {
	files := w.sourceFiles(w.location)
	oldest := files[max(0, slices.IndexFunc(files, isArchive))]
	return slices.DeleteFunc(files, func(f backupstore.File) bool { return f.At.Sub(oldest.At) < archiveEvery/4 })
}

// drill reads a backup as a restore would, and notes its contents for the comparison with the source.
func (w *world) drill(ctx context.Context, l *location, o drillOptions) {
	weather := l.observe()
	err := w.withBackup(ctx, l, backupstore.Query{Until: o.until}, o.name, func(a *snapshot.Archive) error {
		if o.verify {
			report, err := backupclient.Verify(ctx, a, backupclient.Options{})
			if err != nil {
				return err
			}
			if err := report.Err(); err != nil {
				return errors.Join(err, backupclient.ErrDamaged)
			}
		}
		contents, err := reference.Read(a)
		if err == nil {
			w.backups.expectEqual(w, a.Header(), contents, o.purged)
		}
		return err
	})
	if during := weather(); during.isHealthy && during.isStill && ctx.Err() == nil {
		if w.count(succeedsVerdict, 1); err != nil {
			w.report(succeedsVerdict, err)
		}
	}
}

// purgeByHand does the work of "hawser snapshot purge" on the newest chain, in a copy of the bucket that
// has the given fault. Whether or not the purge succeeds, the copy must still restore all other agents.
func (w *world) purgeByHand(ctx context.Context, fault bucket.Fault, rng *rand.Rand) {
	l := &location{Bucket: w.location.Clone()}
	var agent hawser.AgentID
	turn := rng.IntN(minResidents)
	purge := backupstore.Purge{Secrets: w.backups.keys.secrets(), Gone: func(_ snapshot.Header, id hawser.AgentID) (bool, error) {
		if turn--; agent.IsZero() && turn < 0 && id.Namespace == residentNamespace {
			agent = id
		}
		return id == agent, nil
	}}
	files, first := w.sourceFiles(l), 0
	for i, f := range files {
		if isArchive(f) {
			first = i
		}
	}
	heal, place := l.Inject(fault), w.place(l.Bucket, operator, nil)
	for _, f := range files[first:] {
		made, err := purge.In(ctx, place, f)
		w.log.Info("purge by hand", "agent", agent, "name", f.Name, "now", made.Name, "error", err)
		if w.checkNotDamaged(err); err != nil {
			break
		}
	}
	heal()
	w.drill(ctx, l, drillOptions{purged: agent})
}
