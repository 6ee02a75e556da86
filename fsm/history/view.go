// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"fmt"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/effect"
	"github.com/hawserdb/hawser/fsm/inbox"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/storage/engine"
)

// View is an immutable snapshot of the histories. All methods are safe for concurrent use.
type View struct {
	Snap  *engine.Snapshot
	State table.State
	// OnProgress, if not nil, is called periodically while an export reads a long history without
	// yielding items. An error ends the export.
	OnProgress func() error
}

// Agent describes an agent. For a deleted agent, Version is nil and Head is the number after which
// new versions continue. The error matches hawser.ErrNotFound if the agent never had a version, or if its
// tombstone was removed. Below [table.Level8], such an agent is described like a deleted one once its
// namespace has a floor, because a client needs that number to create the agent.
func (v *View) Agent(id hawser.AgentID) (hawser.Agent, error) {
	rec, err := v.agent(id)
	if err != nil {
		return hawser.Agent{}, err
	}
	return v.describe(id, rec)
}

// LastError returns the error of an agent's last step, or nil. The agent need not have a version.
func (v *View) LastError(id hawser.AgentID) (*hawser.LastError, error) {
	rec, err := v.agentOrFloor(id)
	return rec.LastError.Describe(), err
}

func (v *View) agent(id hawser.AgentID) (table.AgentRecord, error) {
	if !table.ValidAgent(id) {
		return table.AgentRecord{}, table.Invalid("agent", "invalid agent name")
	}
	rec, err := v.agentOrFloor(id)
	if err == nil && !rec.HasPast() {
		msg := "there is no such agent"
		if rec.Journal != 0 {
			msg += ` with a version, but it has begun effects: "hawser effect list" shows them`
		}
		err = table.NotFound("agent", id, msg)
	}
	return rec, err
}

// agentOrFloor returns the record of an agent. For an agent that does not exist, it returns a
// record with the version number and epoch at which new agents of the namespace start.
func (v *View) agentOrFloor(id hawser.AgentID) (table.AgentRecord, error) {
	if v.State.Importing {
		return table.AgentRecord{}, table.ErrImporting()
	}
	var scratch []byte
	rec, family, err := table.ReadAgent(v.Snap, &scratch, id)
	if err != nil || family != 0 {
		return rec, err
	}
	floor, err := v.floor(id.Namespace)
	return floor.Start(v.State.Level), err
}

func (v *View) describe(id hawser.AgentID, rec table.AgentRecord) (hawser.Agent, error) {
	a := hawser.Agent{ID: id, Head: rec.Head, Versions: rec.Versions, StoredSize: int64(rec.Stored), CreatedAt: table.Unix(rec.Created), Epoch: rec.Epoch, Fenced: rec.Fenced}
	a.LastError = rec.LastError.Describe()
	if rec.Busy {
		live, err := v.Claims().Owner(&table.Agent{ID: id, AgentRecord: rec})
		if err != nil {
			return hawser.Agent{}, err
		}
		if live != nil {
			a.Owner = live.Instance
		}
	}
	if rec.Live == 0 {
		return a, nil
	}
	head, err := v.chain(id, rec.Live)
	if err != nil {
		return hawser.Agent{}, err
	}
	version := head.Version(id)
	a.Version = &version
	return a, nil
}

// chain returns the record of an agent's version. It reports a missing record as corruption.
func (v *View) chain(id hawser.AgentID, number uint64) (*table.VersionRecord, error) {
	var scratch []byte
	rec, err := table.ReadVersion(v.Snap, &scratch, id, number)
	if err == nil && rec == nil {
		err = table.DamagedKey("record", id, number)
	}
	return rec, err
}

// Version describes one version. Number 0 means the head. It returns hawser.ErrNotFound for a
// number above the head and for any number of a deleted agent, and hawser.ErrVersionGone for a
// version that was removed or a number that a delete took.
func (v *View) Version(id hawser.AgentID, number uint64) (hawser.Version, error) {
	rec, err := v.version(id, number)
	if err != nil {
		return hawser.Version{}, err
	}
	return rec.Version(id), nil
}

func (v *View) version(id hawser.AgentID, number uint64) (*table.VersionRecord, error) {
	a, err := v.agent(id)
	if err != nil {
		return nil, err
	}
	return v.versionOf(id, a, number)
}

// versionOf is like version for an agent whose record was already read.
func (v *View) versionOf(id hawser.AgentID, a table.AgentRecord, number uint64) (*table.VersionRecord, error) {
	rec, refusal, err := locate(id, a, number, func(number uint64) (*table.VersionRecord, error) {
		var scratch []byte
		return table.ReadVersion(v.Snap, &scratch, id, number)
	})
	if err == nil {
		err = refusal
	}
	return rec, err
}

// badVersion returns the error for a version that was marked bad.
func badVersion(id hawser.AgentID, rec *table.VersionRecord) error {
	return &hawser.Error{
		Code: hawser.CodeCorrupt, Op: "version", Key: fmt.Sprintf("%s@%d", id, rec.Number),
		Msg: "the version is marked bad; list the versions (hawser state versions), then restore or roll back to a live version (hawser state rollback)",
	}
}

// corruptVersion returns the error for a version that cannot be rebuilt because of err.
func corruptVersion(id hawser.AgentID, rec *table.VersionRecord, err error) error {
	return &hawser.Error{Code: hawser.CodeCorrupt, Op: "version", Key: fmt.Sprintf("%s@%d", id, rec.Number), Err: err}
}

// Tx returns a read-only Tx on the view. It is not safe for concurrent use.
func (v *View) Tx() *table.Tx { return table.NewTx(v.Snap, &table.RowCache{}, nil, v.State) }

// Claims returns the view's leases, holders and waiters. The result is not safe for concurrent use.
func (v *View) Claims() claim.Claims { return claim.Claims{Tx: v.Tx()} }

// Inboxes returns the view's messages and sessions. The result is not safe for concurrent use.
func (v *View) Inboxes() inbox.Inboxes { return inbox.Inboxes{Tx: v.Tx()} }

// ExpiredSessions calls [inbox.Inboxes.ExpiredSessions] on the view.
func (v *View) ExpiredSessions(now time.Time, limit int) ([]inbox.SessionRef, error) {
	return v.Inboxes().ExpiredSessions(now, limit)
}

// Journals returns the view's effect journals. The result is not safe for concurrent use.
func (v *View) Journals() effect.Journals { return effect.Journals{Claims: v.Claims()} }

// scan calls [table.Tx.Scan] on the view.
func (v *View) scan(lower, upper []byte, yield func(key, value []byte) (bool, error)) error {
	return v.Tx().Scan(lower, upper, yield)
}
