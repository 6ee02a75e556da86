// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package world

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/app/backupclient"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/increment"
	"github.com/hawserdb/hawser/internal/storage/encryption"
	"github.com/hawserdb/hawser/jepsen/runner"
	"github.com/hawserdb/hawser/jepsen/sim/bucket"
	"github.com/hawserdb/hawser/snapshot"
)

// operator is the name of the process that restores and drills.
const operator = "the operator"

const (
	// succeedsVerdict is the name of the check that a restore from a healthy bucket succeeds, with the
	// newest backup.
	succeedsVerdict = "restores succeed"
	leftOutVerdict  = "restores name what they omit"
)

// recoverFromLoss restores the newest backup of the lost cluster into this cluster, under the faults of
// a period. Like an operator, it repeats the restore after each failure.
func (w *world) recoverFromLoss(ctx context.Context, during period) error {
	starting, cancel := context.WithTimeout(ctx, runner.RecoverTime)
	defer cancel()
	for !slices.ContainsFunc(w.nodes, (*node).leads) {
		if !async.Sleep(starting, 100*time.Millisecond) {
			return &runner.BehaviorError{What: "the cluster does not start"}
		}
	}
	conn, err := w.trial.Dial()
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	faulty, cancel := context.WithTimeout(ctx, during.to-during.from)
	defer cancel()
	healed := make(chan struct{})
	go func() {
		defer close(healed)
		w.inject(faulty, slices.DeleteFunc(during.faults(w.Plan), func(f Fault) bool { return kinds[f.Kind].needsService }), during.from)
	}()
	restoring, cancel := context.WithTimeout(ctx, during.to-during.from+bucket.MaxStall+runner.RecoverTime)
	defer cancel()
	var restored snapshot.Header
	for async.Sleep(restoring, 200*time.Millisecond) {
		if restored, err = w.restoreInto(restoring, conn); err == nil || isDamage(err) {
			break
		}
	}
	if <-healed; err != nil {
		return &runner.BehaviorError{What: succeedsVerdict, Err: err}
	}
	w.backups.expectRestored(w, restored)
	if err := w.awaitReady(ctx); err != nil {
		return err
	}
	if access, err := conn.Access().Show(ctx, ""); err != nil || access.Enforced != w.backups.hasAccess {
		w.report(equalVerdict, errors.Join(fmt.Errorf("access control is enforced: %t, and was: %t", access.Enforced, w.backups.hasAccess), err))
	}
	return w.checkAftermath(ctx)
}

// restoreInto does the work of "hawser snapshot restore BUCKET --continues archive", and returns the
// header of the restored backup.
func (w *world) restoreInto(ctx context.Context, conn *client.Client) (restored snapshot.Header, err error) {
	status, err := conn.Cluster().Status(ctx)
	if err != nil {
		return restored, err
	}
	err = w.withBackup(ctx, w.location, backupstore.Query{Except: status.ClusterID}, "", func(a *snapshot.Archive) error {
		restored = a.Header()
		_, err := backupclient.Restore(ctx, conn, a, backupclient.RestoreOptions{Continues: fmt.Sprintf("%x", restored.ClusterID)})
		return err
	})
	return restored, err
}

// withBackup opens the named backup of the source cluster, or else the backup that q selects, and calls
// use with the result. It checks the choice, and that no error calls a file damaged.
func (w *world) withBackup(ctx context.Context, l *location, q backupstore.Query, name string, use func(*snapshot.Archive) error) (err error) {
	weather, place := l.observe(), w.place(l.Bucket, operator, nil)
	defer func() {
		if err == nil {
			return
		}
		w.log.Warn("the operator cannot use a backup", "error", err)
		if weather().isStill { // otherwise a file of the chain may rightly be called missing
			w.checkNotDamaged(err)
		}
	}()
	q.Secrets = w.backups.keys.secrets()
	f, isNamed := backupstore.NewFile(name, 0)
	if isNamed {
		err = w.checkLeftOut(ctx, l, place, f)
	} else {
		f, err = w.choose(ctx, l, place, q)
	}
	if err != nil {
		return err
	}
	w.log.Info("the operator opens a backup", "name", f.Name)
	if !f.IsIncrement() {
		a, done, err := backupstore.Open(ctx, place, f.Name, q.Secrets)
		if err != nil {
			return err
		}
		return errors.Join(use(a), done())
	}
	chain, err := backupstore.OpenChain(ctx, place, f, q.Secrets, increment.Selection{})
	if err != nil {
		return err
	}
	return errors.Join(use(chain.Archive), chain.Close())
}

func isDamage(err error) bool {
	return errors.Is(err, hawser.ErrCorrupt) || errors.Is(err, encryption.ErrDamaged) || errors.Is(err, backupclient.ErrDamaged)
}

// checkNotDamaged checks that err, which may be nil, calls no file damaged.
func (w *world) checkNotDamaged(err error) {
	if isDamage(err) {
		w.report(intactVerdict, fmt.Errorf("the operator's command calls an intact backup damaged: %w", err))
	}
}

// checkLeftOut checks that a restore of f by its name reports the later increments.
func (w *world) checkLeftOut(ctx context.Context, l *location, place backupstore.Place, f backupstore.File) error {
	weather, files := l.observe(), parseNames(l.Names())
	named, err := backupstore.Describe(ctx, place, f, w.backups.keys.secrets())
	if err = cmp.Or(err, named.Unreadable); err != nil {
		return err
	}
	omitted, _, err := backupstore.LeftOut(ctx, place, named, w.backups.keys.secrets())
	if err != nil || !weather().isStill {
		return err
	}
	w.count(leftOutVerdict)
	for _, later := range files {
		isReported := slices.ContainsFunc(omitted, func(f backupstore.File) bool { return f.Name == later.Name })
		if later.Cluster == f.Cluster && later.To > named.Header.Position.Offset && !isReported {
			w.report(leftOutVerdict, fmt.Errorf("a restore of %s does not report that it omits %s", f.Name, later.Name))
		}
	}
	return nil
}

// choose returns the source cluster's backup that q selects. The operator names that cluster only after
// the first attempt has reported a fork, or has rightly chosen a rehearsal.
func (w *world) choose(ctx context.Context, l *location, place backupstore.Place, q backupstore.Query) (backupstore.File, error) {
	weather, files, source := l.observe(), parseNames(l.Names()), shortID(w.backups.source)
	c, err := backupstore.Choose(ctx, place, q)
	_, isFork := errors.AsType[*backupstore.ForkError](err)
	if (err == nil || isFork) && weather().isStill && q.Until.IsZero() {
		w.count(forkVerdict)
		if wrong := w.checkHistory(ctx, place, files, q, c, err); wrong != nil {
			w.report(forkVerdict, wrong)
		}
	}
	// A rehearsal that is rightly chosen has no backup from before its start.
	if isFork || err == nil && c.Cluster != source || err != nil && !q.Until.IsZero() && w.has(rehearsal) {
		q.Cluster = source
		c, err = backupstore.Choose(ctx, place, q)
	}
	if err != nil {
		return c.File, err
	}
	end := c.Header.Position
	later := slices.IndexFunc(files, func(f backupstore.File) bool { return f.Cluster == source && f.To > end.Offset && f.At.After(c.At) })
	switch {
	case c.Unreadable != nil:
	case !q.Until.IsZero() && time.Unix(0, end.Time).After(q.Until):
		w.report(equalVerdict, fmt.Errorf("%s was chosen for %s, but has later changes", c.Name, q.Until))
	case q.Until.IsZero() && later >= 0 && weather().isStill:
		w.report(succeedsVerdict, fmt.Errorf("%s was chosen as the newest backup, but %s has later changes", c.Name, files[later].Name))
	}
	return c.File, nil //nolint:nilerr // c.Unreadable concerns a newer file, which the choice has skipped
}

// checkHistory checks the result c or fork of choosing a backup among files, without naming a cluster.
// A rehearsal is the right choice only as long as the source cluster has written nothing after it.
func (w *world) checkHistory(ctx context.Context, place backupstore.Place, files []backupstore.File, q backupstore.Query, c backupstore.Choice, fork error) error {
	source := shortID(w.backups.source)
	rehearsed := slices.IndexFunc(files, func(f backupstore.File) bool {
		return w.backups.logOf(f.Cluster) == nil && f.Cluster != shortID(q.Except)
	})
	oldest := slices.IndexFunc(files, func(f backupstore.File) bool { return f.Cluster == c.Cluster })
	switch {
	case fork != nil && !w.has(rehearsal):
		return fmt.Errorf("there was no rehearsal: %w", fork)
	case c.Cluster == source && rehearsed >= 0:
		return fmt.Errorf("%s was chosen without a warning, although a rehearsal has written %s", c.Name, files[rehearsed].Name)
	case fork != nil || c.Cluster == source || oldest < 0:
		return nil //nolint:nilerr // after a rehearsal, the refusal is correct
	}
	first, err := backupstore.Describe(ctx, place, files[oldest], q.Secrets)
	if err == nil && slices.ContainsFunc(files, func(f backupstore.File) bool { return f.Cluster == source && f.At.Sub(first.Time()) > nameError }) {
		return fmt.Errorf("%s was chosen, although cluster %s has written backups since %s", c.Name, source, first.Name)
	}
	return nil
}
