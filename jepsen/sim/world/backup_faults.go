// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package world

import (
	"context"
	"fmt"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/app/backupclient"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/jepsen/sim/bucket"
	"github.com/hawserdb/hawser/jepsen/workload"
)

// harmBucket returns a fault of the bucket. The fault hits some or all requests, often in bursts that
// outlast the client's retries. The operator drills meanwhile.
func harmBucket(kind bucket.Kind) func(*injection, context.Context) {
	return func(h *injection, ctx context.Context) {
		l := h.location
		f := bucket.Fault{Kind: kind, Rate: pick(h.rng, 0.05, 0.2, 0.5, 1), Burst: pick(h.rng, 0, 4, 12), DownloadsOnly: h.rng.IntN(2) == 0}
		h.log.Warn("the bucket fails", "how", fmt.Sprintf("%+v", f))
		l.faults.Add(1)
		if kind == bucket.Stale {
			l.staleness.Add(1)
			l.stale.Add(1)
			defer l.stale.Add(-1)
			defer l.staleness.Add(1)
		}
		defer l.Inject(f)()
		select {
		case l.failing <- kind:
		default:
		}
		<-ctx.Done()
	}
}

// hinderRestore is the part of the fault lose-cluster that follows the loss: the bucket fails during the
// restore. [Plan.lives] causes the loss itself.
func (h *injection) hinderRestore(ctx context.Context) {
	harmBucket(pick(h.rng, bucket.Drop, bucket.Drop, bucket.Cut, bucket.Cut, bucket.Throttle, bucket.Stall))(h, ctx)
}

// dialAs returns a client of the given nodes, with the given credentials.
func (w *world) dialAs(files client.Files, endpoints ...string) *client.Client {
	conn, err := client.Dial(client.Config{Endpoints: endpoints, Instance: workload.Instance(), Files: files, DialOptions: w.trial.Site.Through(workload.Harness)})
	exitOn(err)
	return conn
}

// rehearse restores the newest backup into a second cluster, with --continues and with the same backup
// location. That cluster then saves data and writes backups, while the real cluster continues.
func (h *injection) rehearse(ctx context.Context) {
	if !h.rehearsing.TryLock() {
		h.log.Warn("skipping the fault: another rehearsal is running")
		return
	}
	defer h.rehearsing.Unlock()
	n := newNode(h.world, h.size(), drawTuning(h.rng), h.rng)
	n.cfg.BootstrapExpect, n.cfg.Join, n.cfg.AwaitArchive, n.cfg.AdminTokenFile = 1, nil, true, ""
	n.isRehearsal = true
	if keys := h.backups.keys; keys != nil {
		exitOn(keys.give(n.String(), keys.all()))
	}
	go n.supervise(context.WithoutCancel(ctx))
	defer n.destroy()
	conn := h.dialAs(h.backups.credentials(), n.cfg.ClientAddr)
	defer func() { _ = conn.Close() }()
	for isRestored := false; async.Sleep(ctx, 500*time.Millisecond); {
		if isRestored {
			_, _ = conn.Agent("rehearsed").Save(ctx, nil, client.Overwrite()) // only the backups matter
		} else if n.leads() {
			_, err := h.restoreInto(ctx, conn)
			isRestored = err == nil
		}
	}
	if opened := n.running(); opened != nil {
		id, _, _ := opened.Cluster()
		h.noteRehearsal(context.WithoutCancel(ctx), backupstore.ClusterOf(id), h.location.Clone())
	}
}

// noteRehearsal records whether the rehearsal with the given ID has forked the history in b.
func (w *world) noteRehearsal(ctx context.Context, cluster string, b *bucket.Bucket) {
	newest, err := backupstore.Choose(ctx, w.place(b, operator, nil), backupstore.Query{Cluster: cluster, Secrets: w.backups.keys.secrets()})
	w.backups.mu.Lock()
	defer w.backups.mu.Unlock()
	w.backups.isForked = w.backups.isForked || err == nil && newest.Header.Continues != [16]byte{}
}

// backUpByHand does the work of "hawser backup now". The operator often lacks the key or the role admin.
// If a file is written, it must be as good as a scheduled backup.
func (h *injection) backUpByHand(ctx context.Context) {
	files, o := h.backups.credentials(), backupclient.BackupOptions{Incremental: h.rng.IntN(3) == 0}
	switch h.rng.IntN(3) {
	case 0:
		files.Token = operatorTokenFile
		fallthrough
	case 1:
		o.Secrets = h.backups.keys.secrets()
	}
	conn := h.dialAs(files, h.endpoints()...)
	defer func() { _ = conn.Close() }()
	saved, err := backupclient.Backup(ctx, conn, h.place(h.location.Bucket, operator, nil), o)
	h.log.Info("backup by hand", "token", files.Token, "keys", len(o.Secrets), "name", saved.File.Name, "error", err)
	if err == nil {
		h.drill(ctx, h.location, drillOptions{name: saved.File.Name})
	}
}
