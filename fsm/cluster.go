// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/audit"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/queue"
	"github.com/hawserdb/hawser/fsm/table"
)

// LeaderStart is the first command of every leader. The cluster's first LeaderStart sets its ID and
// generation.
type LeaderStart struct {
	Term       uint64
	Node       string
	ClusterID  [16]byte
	Generation uint64
	// Reason is the cause of the election, as far as the node knows.
	Reason string
}

// Fields implements [table.Record].
func (l *LeaderStart) Fields(f *table.Fields) {
	f.Uint(&l.Term)
	f.String(&l.Node)
	f.Raw(l.ClusterID[:])
	f.Uint(&l.Generation)
	if f.More(l.Reason != "") {
		f.String(&l.Reason)
		f.Check(l.Reason != "")
	}
}

// Traits implements [Treated].
func (l *LeaderStart) Traits() table.Traits { return table.Traits{DuringImport: true} }

// FieldLevel implements [fieldLeveler].
func (l *LeaderStart) FieldLevel() uint32 {
	if l.Reason != "" {
		return table.Level2
	}
	return 0
}

// RaiseLevel raises the feature level. The leader proposes it once every member supports the level.
type RaiseLevel struct {
	Level uint32
}

// Fields implements [table.Record].
func (l *RaiseLevel) Fields(f *table.Fields) { f.Uint32(&l.Level) }

// Traits implements [Treated].
func (l *RaiseLevel) Traits() table.Traits { return table.Traits{DuringImport: true} }

// Apply records the leader and, the first time, the cluster's identity. Neither is visible to
// users, so the revision does not change.
func (l *LeaderStart) Apply(tx *table.Tx) (table.Result, error) {
	none := [16]byte{}
	switch {
	case l.ClusterID == none:
		return tx.Refuse(table.Invalid("leader start", "no cluster id specified"))
	case tx.State.Cluster == none:
		tx.State.Cluster, tx.State.Generation = l.ClusterID, l.Generation
	case tx.State.Cluster != l.ClusterID:
		if isSeparated, err := isSeparatedFrom(tx, l.ClusterID); err != nil || !isSeparated {
			return tx.RefuseOr(hawser.Errorf(hawser.CodeRefused, "leader start", l.Node,
				"the node belongs to cluster %x, but the data belongs to cluster %x", l.ClusterID, tx.State.Cluster), err)
		}
	}
	before := tx.State.LeaderNode
	tx.State.LeaderTerm, tx.State.LeaderNode = l.Term, l.Node
	if tx.State.Level < table.Level2 {
		return tx.Result(), nil
	}
	if err := finishRecovery(tx); err != nil {
		return table.Result{}, err
	}
	return tx.Result(), audit.AddFacts(tx, audit.Fact{Kind: hawser.MomentLeaderElected, Node: l.Node, Other: before, Number: l.Term, Reason: l.Reason})
}

// Apply raises the feature level and never lowers it. A level that this binary does not support
// stops the replica.
func (l *RaiseLevel) Apply(tx *table.Tx) (table.Result, error) {
	if l.Level > tx.MaxLevel {
		return table.Result{}, levelError(fmt.Errorf("the cluster is moving to feature level %d, but this binary supports levels up to %d", l.Level, tx.MaxLevel))
	}
	if l.Level <= tx.State.Level {
		return tx.Result(), nil
	}
	// Level 4 adds the index of due agents, level 5 its definitions of limits, and level 10 its half-full inboxes.
	reachesLevel10 := tx.State.Level < table.Level10 && l.Level >= table.Level10
	isIndexCurrent := tx.State.Level >= table.Level5 && !reachesLevel10
	if tx.State.Level = l.Level; l.Level < table.Level2 {
		return tx.Result(), nil
	}
	if !isIndexCurrent {
		if err := (queue.Index{Tx: tx}).StartBackfill(hawser.AgentID{}); err != nil {
			return table.Result{}, err
		}
	}
	if err := finishRecovery(tx); err != nil {
		return table.Result{}, err
	}
	if err := adoptOrigin(tx); err != nil {
		return table.Result{}, err
	}
	return tx.Result(), audit.AddFacts(tx, audit.Fact{Kind: hawser.MomentLevelRaised, Number: uint64(l.Level)})
}

// Continue declares that a cluster restored from an archive replaces another cluster. Responses
// then name the replaced cluster, and its clients switch to this one. The command is idempotent. It
// cannot be undone, because clients may already have switched. From [table.Level11] on, the cluster
// also inherits the idempotency keys of the archive.
type Continue struct {
	Cluster [16]byte
}

// Fields implements [table.Record].
func (t *Continue) Fields(f *table.Fields) { f.Raw(t.Cluster[:]) }

// Note implements [audit.Noted].
func (t *Continue) Note() *audit.Note {
	return &audit.Note{Action: "continue cluster", Detail: fmt.Sprintf("%x", t.Cluster)}
}

// Apply implements [Command].
func (t *Continue) Apply(tx *table.Tx) (table.Result, error) {
	c := history.Of(tx)
	refuse := func(code hawser.Code, format string, args ...any) (table.Result, error) {
		return c.Refuse(hawser.Errorf(code, "continue", fmt.Sprintf("%x", t.Cluster), format, args...))
	}
	origin, imported, err := c.Imported()
	if err != nil {
		return table.Result{}, err
	}
	none := [16]byte{}
	switch {
	case t.Cluster == none:
		return refuse(hawser.CodeInvalid, "no cluster id specified")
	case t.Cluster == c.State.Cluster, t.Cluster == c.State.Continues:
		return c.Result(), nil
	case c.State.Continues != none:
		return refuse(hawser.CodeRefused, "this cluster already continues cluster %x", c.State.Continues)
	case !imported:
		return refuse(hawser.CodeRefused, "only a cluster that was restored from an archive can continue another cluster")
	}
	if c.State.Continues = t.Cluster; c.State.Level >= table.Level5 {
		c.State.Continued = c.State.Time
	}
	if c.State.Level >= table.Level11 {
		c.State.Origin = cmp.Or(origin, t.Cluster)
	}
	return c.Result(), nil
}

// Succeed assigns the state to a new cluster that replaces the old cluster, so that clients switch
// as they do after [Continue]. All data is kept, but anything bound to a generation, such as a
// claim, ends. The new cluster inherits the idempotency keys once it is at [table.Level11].
// Retention is paused as after a restore, once the new cluster has a leader and is at
// [table.Level5]. Succeed writes directly, without a log entry. Call it only on a copy of the state
// on which Raft is not running.
func (m *Machine) Succeed(cluster [16]byte, generation uint64) error {
	m.applying.Lock()
	defer m.applying.Unlock()
	none := [16]byte{}
	before := m.published.Load()
	p := *before
	next := &p.state
	switch {
	case next.Cluster == none:
		return errors.New("the state has no cluster id because no leader was ever elected")
	case next.Importing:
		return errors.New("the state is incomplete because a restore from an archive did not finish; restore the archive into a new cluster")
	case cluster == none || cluster == next.Cluster || generation <= next.Generation:
		return errors.New("the new cluster needs a different id and a higher generation")
	}
	origin := next.KeyOrigin()
	if next.Level >= table.Level11 {
		next.Origin = origin
	}
	next.Continues, next.Cluster, next.Generation = next.Cluster, cluster, generation
	next.Level = max(next.Level, table.Level2) // the field Continues needs feature level 2, which all nodes of the new cluster support
	s, err := m.acquire()
	if err != nil {
		return err
	}
	defer m.releaseOrLog(s)
	_, isOriginPending, err := s.db.Get([]byte(originKey))
	if err != nil {
		return err
	}
	batch := s.db.NewBatch()
	if next.Level < table.Level11 && !isOriginPending {
		batch.Set([]byte(originKey), origin[:])
	}
	p.put(batch, before)
	batch.Set([]byte(recoveredKey), []byte{table.StoredFormat})
	if err := batch.Commit(); err != nil {
		return m.stop(err)
	}
	m.publish(&p)
	return s.db.Flush()
}

// recoveredKey marks a state that [Machine.Succeed] has assigned to a new cluster. The state's clock
// is as old as its data, so the time of the recovery is known only from a later log entry. Earlier
// releases ignore the key.
const recoveredKey = "mrecovered"

// finishRecovery treats a recovered state like a restored one, at the first call at which the feature
// level allows it.
func finishRecovery(tx *table.Tx) error {
	if tx.State.Level < table.Level5 {
		return nil
	}
	mark, err := tx.Get([]byte(recoveredKey))
	if mark != nil {
		tx.Drop([]byte(recoveredKey))
		history.MarkRestored(&tx.State)
	}
	return err
}

// originKey holds the origin of the idempotency keys of a state that [Machine.Succeed] has assigned to a
// new cluster below [table.Level11], where [table.State] cannot store it. Earlier releases ignore the key.
const originKey = "morigin"

// adoptOrigin moves the value of originKey into the state, if the feature level allows it.
func adoptOrigin(tx *table.Tx) error {
	if tx.State.Level < table.Level11 {
		return nil
	}
	origin, err := tx.Get([]byte(originKey))
	if err != nil || origin == nil {
		return err
	}
	if len(origin) != len(tx.State.Origin) {
		return table.Damaged("origin of the idempotency keys", table.ErrMalformed)
	}
	tx.State.Origin = [16]byte(origin)
	tx.Drop([]byte(originKey))
	return nil
}
