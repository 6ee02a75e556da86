// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/cluster/backup"
	"github.com/hawserdb/hawser/cluster/membership"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/backupstore"
	"github.com/hawserdb/hawser/internal/flowcontrol"
	"github.com/hawserdb/hawser/internal/rpc/wire"
	"github.com/hawserdb/hawser/internal/storage/encryption"
	"github.com/hawserdb/hawser/snapshot"
)

const (
	// archiveChunkBytes is the number of bytes that a backup reads between two checks of its rate.
	archiveChunkBytes = 128 << 10
	// leaderTimeout limits the request for the cluster's time.
	leaderTimeout = 10 * time.Second
	// scheduledChangeLogBytes is the size of the change log with scheduled increments. It holds about
	// three million saves.
	scheduledChangeLogBytes = 256 << 20
	// lastIncrementTimeout limits the time for which a single node delays its stop for a last increment.
	lastIncrementTimeout = 10 * time.Second
)

// Backup configures the scheduled backups of a cluster. All nodes should use the same values.
type Backup struct {
	// To is the destination of the archives. Nil disables backups.
	To backupstore.Place
	// Every is the interval between archives. It must be at least one second.
	Every time.Duration
	// Keep is the retention time of archives; 0 keeps all. The three newest intact archives are
	// always kept.
	Keep time.Duration
	// IncrementalEvery is the interval between increments, or 0 to write only full archives. It must
	// be at least one second, and less than Every.
	IncrementalEvery time.Duration
	// EncryptionKeyFile is the file with the key that encrypts the backups. If it is empty, the
	// backups use the node's encryption key, if the node has one.
	EncryptionKeyFile string
	// Deferred delays all backups until [Node.AllowBackups] is called.
	Deferred bool
}

// Validate returns an error if the intervals are invalid.
func (b Backup) Validate() error {
	switch {
	case b.To == nil:
		return nil
	case b.Every < time.Second:
		return fmt.Errorf("--backup-every %v: must be at least a second", b.Every)
	case b.Keep < 0 || b.Keep > 0 && b.Keep < b.Every:
		return fmt.Errorf("--backup-keep %v: must be at least --backup-every %v, or 0 to keep all archives", b.Keep, b.Every)
	case b.IncrementalEvery != 0 && (b.IncrementalEvery < time.Second || b.IncrementalEvery >= b.Every):
		return fmt.Errorf("--backup-incremental-every %v: must be at least a second and less than --backup-every %v, or 0 for no increments", b.IncrementalEvery, b.Every)
	}
	return nil
}

// changeLogBytes returns the size of the state machine's change log, or 0 for its default.
func (b Backup) changeLogBytes() uint64 {
	if b.To == nil || b.IncrementalEvery == 0 {
		return 0
	}
	return scheduledChangeLogBytes
}

// check verifies that the destination, if there is one, can be listed.
func (b Backup) check(ctx context.Context) error {
	if b.To == nil {
		return nil
	}
	if _, err := b.To.List(ctx); err != nil {
		return fmt.Errorf("--backup-to %s: %w", b.To, err)
	}
	return nil
}

// backupKey returns the source of the key that encrypts the backups.
func (c Config) backupKey() encryption.Source {
	if c.Backup.EncryptionKeyFile != "" {
		return encryption.Source{File: c.Backup.EncryptionKeyFile}
	}
	return c.encryptionKey()
}

// startBackup starts the backup schedule if a destination is configured.
func (n *Node) startBackup() {
	cfg := n.cfg.Backup
	if cfg.To == nil {
		return
	}
	n.backups = backup.Start(backup.Config{
		To: cfg.To, Every: cfg.Every, Keep: cfg.Keep, Turn: n.backupRank, Write: n.writeArchive, Secrets: n.cfg.backupKey().Read,
		Cluster: func() string { return backupstore.ClusterOf(n.machine.Info().ClusterID) }, Logger: n.componentLog("backup"),
		Now: n.leaderTime, Unchanged: n.unchangedSince, Purges: n.purges, Rest: flowcontrol.NewThrottle(n.cfg.Resources.BackupRate, &n.machine.Disk().Pacer).Wait,
		Continues:   func() [16]byte { return n.machine.Info().Continues },
		Incremental: cfg.IncrementalEvery, Unsaved: n.unsavedSince, WriteIncrement: n.writeIncrement, IsAlone: n.cfg.Tuning.Alone,
		Reserve: n.gate.ReserveStates,
	})
}

// describeBackups adds the backup schedule, its lag and the age of the last backup to a status.
func (n *Node) describeBackups(status *hawserv1.StatusResponse) {
	cfg := n.cfg.Backup
	if cfg.To == nil {
		return
	}
	optional := func(d time.Duration) *durationpb.Duration {
		if d == 0 {
			return nil
		}
		return durationpb.New(d)
	}
	status.BackupEvery, status.BackupKeep = optional(cfg.Every), optional(cfg.Keep)
	status.BackupIncrementalEvery, status.BackupLag = optional(cfg.IncrementalEvery), optional(n.backupLag())
	if n.built.Load() {
		status.BackupAge = optional(n.backups.Age())
	}
}

// backupLag calls [backup.Schedule.Lag]. It returns 0 while the node starts.
func (n *Node) backupLag() time.Duration {
	if !n.built.Load() {
		return 0
	}
	return n.backups.Lag()
}

// recheckBackupKey calls [backup.Schedule.KeyChanged], unless the node is still starting.
func (n *Node) recheckBackupKey() {
	if n.built.Load() {
		n.backups.KeyChanged()
	}
}

// FlushBackups starts the scheduled backups that are due, and an increment of the latest changes. It
// reports whether a backup is still pending. Call it until it returns false to stop a node whose
// backups contain all of its data.
func (n *Node) FlushBackups() bool { return n.backups.Flush() }

// AbandonFlush reports that the node keeps running, although [Node.FlushBackups] may have been called.
func (n *Node) AbandonFlush() { n.backups.AbandonFlush() }

// writeLastIncrement backs up the latest changes of a single node that is stopping. In a cluster, the
// other nodes do that.
func (n *Node) writeLastIncrement(ctx context.Context) {
	if len(n.replica.Configuration().Servers) != 1 || n.defersBackups() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, lastIncrementTimeout)
	defer cancel()
	for n.replica.IsLeader() && n.backups.FlushIncrement() {
		if !async.Sleep(ctx, 20*time.Millisecond) {
			n.log.Warn("stopping before the last increment is complete")
			return
		}
	}
}

// unsavedSince implements the field Unsaved of [backup.Config].
func (n *Node) unsavedSince(since snapshot.Position) (u backup.Unsaved, err error) {
	view, err := n.machine.View()
	if err != nil {
		return u, err
	}
	defer func() { err = errors.Join(err, view.Close()) }()
	if u.Position, err = view.Position(); err == nil && u.Position.Offset > 0 {
		u.First, err = view.FirstChange(since)
	}
	return u, err
}

// writeIncrement implements the field WriteIncrement of [backup.Config].
func (n *Node) writeIncrement(ctx context.Context, since snapshot.Position, at time.Time, withAccess bool, create backup.CreateIncrement) (err error) {
	view, err := n.linearizableView(ctx)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, view.Close()) }()
	changes, err := view.Changes(ctx, since, flowcontrol.NewThrottle(n.cfg.Resources.BackupRate, &n.machine.Disk().Pacer).Wait)
	if err != nil || changes == nil {
		return err
	}
	if withAccess {
		if err := changes.AddAccess(); err != nil {
			return err
		}
	}
	return create(changes.Header(at), func(out io.Writer) error { return changes.Write(ctx, out, at) })
}

// leaderTime returns the cluster's time. A follower asks the leader, because its own state machine
// knows only the time of the last entry.
func (n *Node) leaderTime(ctx context.Context) (time.Time, error) {
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	if err := n.reads.Wait(ctx); err != nil { // the leader's clock starts when the leader is ready to serve
		return time.Time{}, err
	}
	leader := n.replica.Leader()
	if leader == n.id {
		return n.now(), nil
	}
	if leader == "" {
		return time.Time{}, errors.New("the cluster is electing a leader")
	}
	conn, err := n.port.Conn(leader)
	if err != nil {
		return time.Time{}, err
	}
	status, err := hawserv1.NewClusterClient(conn).Status(ctx, &hawserv1.StatusRequest{Alone: true})
	if err != nil {
		return time.Time{}, wire.FromStatus(err)
	}
	if h := status.GetHeader(); h.GetLeader() == leader && h.GetMachineTime() != nil {
		return h.GetMachineTime().AsTime(), nil
	}
	return time.Time{}, fmt.Errorf("%s is no longer the leader", leader)
}

// linearizableView returns a view that contains every write acknowledged before the call.
func (n *Node) linearizableView(ctx context.Context) (*fsm.View, error) {
	if err := n.reads.Wait(ctx); err != nil {
		return nil, err
	}
	return n.machine.View()
}

// archiveHead returns the header, tokens and rules for an archive of view.
func archiveHead(view *fsm.View, at time.Time) (snapshot.Header, snapshot.Access, error) {
	info := view.Info()
	access, err := view.ExportAccess()
	position, positionErr := view.Position()
	return snapshot.Header{
		ClusterID: info.ClusterID, Continues: info.Continues, Generation: info.Generation, Revision: info.Revision, CreatedAt: at,
		Work: view.HasWork(), Access: !access.IsZero(), Position: position, TxnLog: view.HasTxnLog(), Fences: view.HasFences(), Steps: view.HasSteps(),
	}, access, errors.Join(err, positionErr)
}

// unchangedSince reports whether the cluster's data still equals the archive a. It compares tokens
// and rules separately, because changing them does not advance the revision.
func (n *Node) unchangedSince(ctx context.Context, a *snapshot.Archive) (_ bool, err error) {
	view, err := n.linearizableView(ctx)
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, view.Close()) }()
	header, access, err := archiveHead(view, a.Header().CreatedAt)
	header.Position, header.Extended = a.Header().Position, a.Header().Extended // ignore differences in the change log position, because garbage collection advances it too
	if err != nil || header != a.Header() {
		return false, err
	}
	archived, err := a.Access()
	return err == nil && archived.Equal(access), err
}

// backupRank returns how many members get the chance to write a due archive before this node does.
// It also reports whether this node can write an archive. The leader comes last, because it has the
// most work.
func (n *Node) backupRank() (before int, eligible bool) {
	info := n.machine.Info()
	servers, leader := n.replica.Configuration().Servers, n.replica.Leader()
	slices.SortFunc(servers, func(a, b membership.Server) int {
		return cmp.Or(int(boolToFloat(a.ID == leader)-boolToFloat(b.ID == leader)), cmp.Compare(a.ID, b.ID))
	})
	before = slices.IndexFunc(servers, func(s membership.Server) bool { return s.ID == n.id })
	awaitsRestore := n.cfg.AwaitArchive && info.Revision == 0 // a backup before the restore would make an empty archive the newest archive
	return before, before >= 0 && leader != "" && info.Generation != 0 && !info.Importing && !awaitsRestore && !n.defersBackups()
}

// announceArchiveSize gives the backup destination the size of the store, as an estimate of the size
// of a full archive.
func (n *Node) announceArchiveSize() {
	hinter, ok := n.cfg.Backup.To.(backupstore.SizeHinter)
	if !ok {
		return
	}
	if metrics, err := n.machine.Metrics(); err == nil { // ignore an error, because the backup also works without a size estimate
		hinter.ExpectSize(int64(metrics.DiskBytes)) //nolint:gosec // a disk size fits in an int64
	}
}

// writeArchive writes an archive that contains every write acknowledged before the call.
func (n *Node) writeArchive(ctx context.Context, f io.Writer, at time.Time) (err error) {
	view, err := n.linearizableView(ctx)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, view.Close()) }()
	header, access, err := archiveHead(view, at)
	if err != nil {
		return err
	}
	n.announceArchiveSize()
	w, err := snapshot.NewWriter(f, header)
	if err != nil {
		return err
	}
	if err := access.Each(w.Append); err != nil {
		return err
	}
	reading, read := flowcontrol.NewThrottle(n.cfg.Resources.BackupRate, &n.machine.Disk().Pacer), 0
	var encoded []byte
	err = view.ExportAll(ctx, "", "", func(item snapshot.Item) error {
		encoded = snapshot.AppendItem(encoded[:0], item)
		if err := w.AppendEncoded(encoded); err != nil {
			return err
		}
		if read += len(encoded); read < archiveChunkBytes {
			return nil
		}
		err := reading.Wait(ctx, int64(read))
		read = 0
		return err
	})
	if err != nil {
		return err
	}
	return w.Close()
}
