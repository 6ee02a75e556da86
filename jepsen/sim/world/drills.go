// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package world

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/app/backupclient"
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
// During a fault, it sometimes works on copies of the bucket instead.
func (w *world) drillOften(ctx context.Context) {
	rng := rand.New(rand.NewPCG(w.Seed, 4+w.number<<32))
	for {
		select {
		case <-ctx.Done():
			return
		case kind := <-w.location.failing:
			if kind != bucket.Stale && rng.IntN(2) == 0 {
				w.useCopy(ctx, kind, rng)
				w.useCopy(ctx, kind, rng)
				continue
			}
		case <-time.After(between(rng, 0, 3*archiveEvery)):
		}
		o := drillOptions{verify: rng.IntN(3) == 0}
		switch rng.IntN(4) {
		case 0:
			o.name = w.pickRestorable(ctx, rng).Name
		case 1:
			o.until = w.pickRestorable(ctx, rng).At
		}
		w.drill(ctx, w.location, o)
	}
}

// sourceFiles returns the backups of the source cluster in l, oldest first.
func (w *world) sourceFiles(l *location) []backupstore.File {
	return slices.DeleteFunc(parseNames(l.Names()), func(f backupstore.File) bool { return f.Cluster != shortID(w.backups.source) })
}

func isArchive(f backupstore.File) bool { return !f.IsIncrement() }

// pickRestorable returns a random backup of the source cluster that began after the state of its oldest
// archive, or zero.
func (w *world) pickRestorable(ctx context.Context, rng *rand.Rand) backupstore.File {
	files := w.sourceFiles(w.location)
	first := files[max(0, slices.IndexFunc(files, isArchive))]
	oldest, err := backupstore.Describe(ctx, w.place(w.location.Clone(), operator, nil), first, w.backups.keys.secrets())
	if files = w.sourceFiles(w.location); err != nil || !slices.Contains(files, first) {
		return backupstore.File{}
	}
	files = slices.DeleteFunc(files, func(f backupstore.File) bool { return f.At.Sub(oldest.Time()) <= nameError })
	return pick(rng, append(files, backupstore.File{})...)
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
		if w.count(succeedsVerdict); err != nil {
			w.report(succeedsVerdict, err)
		}
	}
}

// useCopy reads or purges the newest chain in a copy of the bucket that has one outage. The outage begins
// at a random request. A lasting fault rarely lets a command reach its later requests.
func (w *world) useCopy(ctx context.Context, kind bucket.Kind, rng *rand.Rand) {
	l := &location{Bucket: w.location.Clone()}
	outage := bucket.Fault{Kind: kind, Rate: 1, DownloadsOnly: true, Skip: rng.IntN(12), Count: pick(rng, 1, 5, 7, 7, 20)}
	if rng.IntN(4) == 0 {
		outage.DownloadsOnly, outage.Skip = false, rng.IntN(40)
	}
	w.log.Warn("a copy of the bucket fails", "how", fmt.Sprintf("%+v", outage))
	heal, chain := l.Inject(outage), w.sourceFiles(l)
	for i, f := range slices.Backward(chain) {
		if isArchive(f) {
			chain = chain[i:]
			break
		}
	}
	if rng.IntN(2) == 0 {
		w.drill(ctx, l, drillOptions{name: pick(rng, chain[0], chain[len(chain)-1]).Name, verify: rng.IntN(3) == 0})
		return
	}
	purged := w.purgeByHand(ctx, l, chain, rng)
	heal()
	w.drill(ctx, l, drillOptions{purged: purged})
}

// purgeByHand does the work of "hawser snapshot purge" on some files, and returns the agent that it has
// chosen. Whether or not the purge succeeds, the files must still restore all other agents.
func (w *world) purgeByHand(ctx context.Context, l *location, files []backupstore.File, rng *rand.Rand) hawser.AgentID {
	var agent hawser.AgentID
	turn := rng.IntN(minResidents)
	purge := backupstore.Purge{Secrets: w.backups.keys.secrets(), Gone: func(_ snapshot.Header, id hawser.AgentID) (bool, error) {
		if turn--; agent.IsZero() && turn < 0 && id.Namespace == residentNamespace {
			agent = id
		}
		return id == agent, nil
	}}
	place := w.place(l.Bucket, operator, nil)
	for _, f := range files {
		made, err := purge.In(ctx, place, f)
		w.log.Info("purge by hand", "agent", agent, "name", f.Name, "now", made.Name, "error", err)
		if w.checkNotDamaged(err); err != nil {
			break
		}
	}
	return agent
}
