// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package world

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/internal/app/backupclient"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/auth"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/backupstore/s3"
	"github.com/hawserdb/hawser/jepsen/runner"
	"github.com/hawserdb/hawser/jepsen/sim/bucket"
	"github.com/hawserdb/hawser/jepsen/sim/goruntime"
	"github.com/hawserdb/hawser/jepsen/sim/reference"
)

const (
	archiveEvery, incrementEvery, keepBackups = 15 * time.Second, 2 * time.Second, 35 * time.Second
	// catchUpTime is the max time until the backups contain all changes, once the cluster and the bucket
	// are healthy. An upload that a fault has left behind delays the next backup by 30 s.
	catchUpTime = 70 * time.Second

	adminTokenFile, operatorTokenFile = "admin-token", "operator-token"

	catchUpVerdict = "backups catch up"
)

// backups holds the settings of a run's backups, and the state that outlasts a cluster.
type backups struct {
	// keys is nil if the backups are not encrypted.
	keys *keyring
	// hasAccess is true if the cluster enforces access control.
	hasAccess bool
	resident  *resident
	// source is the ID of the newest cluster that has served clients, and interrupted is the stream that
	// its loss interrupts.
	source      string
	interrupted speech

	mu sync.Mutex // guards all below
	// logs holds the committed entries of each cluster except the rehearsals, by its short ID.
	logs        map[string]*reference.Log
	comparisons []comparison
	// isForked is set once a rehearsal has written a backup that continues a cluster.
	isForked bool
}

// setUpBackups chooses the settings of the backups, and returns an empty bucket. It returns nil if the
// plan needs no backups.
func (s *simulation) setUpBackups() (_ *bucket.Bucket, err error) {
	if !hasBackups(s.Seed) && !slices.ContainsFunc(s.Faults, func(f Fault) bool { return kinds[f.Kind].needsBackups }) {
		return nil, nil
	}
	rng := rand.New(rand.NewPCG(s.Seed, 3))
	s.backups = &backups{hasAccess: rng.IntN(4) == 0 || s.has(backupNow), logs: map[string]*reference.Log{}}
	if rng.IntN(3) == 0 || s.has(backupNow, rotateKey, ownKeys) {
		s.backups.keys, err = newKeyring(s.size())
	}
	stored := bucket.New(bucket.Config{
		Seed: rng.Uint64(), PageSize: pick(rng, 20, 1000, 1000), Now: goruntime.Now, OnChange: func(c bucket.Change) { s.current.Load().checkChange(c) },
	})
	return stored, errors.Join(err, os.WriteFile(adminTokenFile, []byte(auth.NewToken()), 0o600))
}

// credentials returns an administrator's credentials, which are empty without access control. b may be
// nil.
func (b *backups) credentials() client.Files {
	if b == nil || !b.hasAccess {
		return client.Files{}
	}
	return client.Files{Token: adminTokenFile}
}

// scheduleOf returns the backup settings of a node, without the location.
func (b *backups) scheduleOf(node string) cluster.Backup {
	return cluster.Backup{Every: archiveEvery, Keep: keepBackups, IncrementalEvery: incrementEvery, EncryptionKeyFile: b.keys.fileOf(node)}
}

// place returns Hawser's S3 client for the named process. killed may be nil.
func (w *world) place(b *bucket.Bucket, process string, killed <-chan struct{}) backupstore.Place {
	link := &bucket.Link{Bucket: b, Name: process, Killed: killed, OnHang: func(err error) { w.report(stallVerdict, err) }}
	place, err := s3.NewWithTransport(bucket.Address, bucket.Getenv, link)
	exitOn(err)
	return place
}

// prepareBackups starts or restores the cluster, prepares the resident, and waits for a backup of the
// result.
func (w *world) prepareBackups(ctx context.Context, l life) (err error) {
	b := w.backups
	if w.number > 0 {
		err = w.recoverFromLoss(ctx, l.restore)
	} else if err = w.begin(ctx); err == nil {
		err = w.prepareResident(ctx)
	}
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, runner.RecoverTime+catchUpTime)
	defer cancel()
	if l.isLost {
		if b.interrupted, err = b.resident.beginSpeech(ctx); err == nil && w.number == 0 {
			err = b.resident.startJobs(ctx, w.trial.Site.Floor != 0)
		}
		if err != nil {
			return fmt.Errorf("begin the work that the loss interrupts: %w", err)
		}
	}
	status, err := w.awaitBackup(ctx)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.source, b.logs[shortID(status.ClusterID)] = status.ClusterID, &w.applied
	return err
}

// prepareResident creates the resident, its first data, and a token with the role operate.
func (w *world) prepareResident(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, runner.RecoverTime)
	defer cancel()
	if w.backups.resident, err = w.newResident(); err != nil {
		return err
	}
	access := w.backups.resident.conn.Access()
	token, _, err := access.CreateToken(ctx, "operator", 0)
	if err != nil {
		return err
	}
	if err := errors.Join(
		access.Grant(ctx, client.AccessRule{Identity: "operator", Role: "operate"}), os.WriteFile(operatorTokenFile, []byte(token), 0o600),
		w.backups.resident.prepare(ctx),
	); err != nil || w.Seed%4 == 0 {
		return err
	}
	// The nodes' first archive is empty, so most seeds add one whose download takes several requests.
	return retry(ctx, func(ctx context.Context) error {
		o := backupclient.BackupOptions{Secrets: w.backups.keys.secrets()}
		_, err := backupclient.Backup(ctx, w.backups.resident.conn, w.place(w.location.Bucket, operator, nil), o)
		return err // an attempt fails if a node has written an archive in the same second
	})
}

// shortID returns the part of a cluster's ID that the names of its backups contain.
func shortID(id string) string { return id[:min(len(id), 8)] }

// saveChange makes a backup due, and returns the revision that the backup must contain.
func (w *world) saveChange(ctx context.Context) (hawser.Revision, error) {
	saved, err := w.backups.resident.conn.Agent("backed-up").Save(ctx, nil, client.Overwrite())
	return saved.Revision, err
}

// awaitBackup waits until a backup contains the cluster's present revision, and returns the cluster's
// status.
func (w *world) awaitBackup(ctx context.Context) (client.Status, error) {
	revision, err := w.saveChange(ctx)
	if err != nil {
		return client.Status{}, err
	}
	status, err := w.backups.resident.conn.Cluster().Status(ctx)
	if err != nil {
		return status, err
	}
	return status, w.awaitRevision(ctx, status.ClusterID, revision, catchUpVerdict, catchUpTime)
}

// awaitRevision waits until a backup of the cluster contains a revision. After timeout, it returns a
// violation of the named check.
func (w *world) awaitRevision(ctx context.Context, clusterID string, revision hawser.Revision, verdict string, timeout time.Duration) (err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	place, newest := w.place(w.location.Bucket, operator, nil), backupstore.Choice{}
	for names := []string(nil); async.Sleep(ctx, 200*time.Millisecond); {
		if now := w.location.Names(); !slices.Equal(names, now) || err != nil {
			names = now
			newest, err = backupstore.Choose(ctx, place, backupstore.Query{Cluster: clusterID, Secrets: w.backups.keys.secrets()})
		}
		if err == nil && newest.Header.Revision >= revision {
			w.count(verdict)
			return nil
		}
	}
	return &runner.BehaviorError{What: verdict, Err: errors.Join(
		fmt.Errorf("after %s, the newest backup %q has revision %d instead of %d", timeout, newest.Name, newest.Header.Revision, revision), err,
	)}
}
