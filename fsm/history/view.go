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

// View shows the histories of one moment. All methods are safe for concurrent use.
type View struct {
	Snap  *engine.Snapshot
	State table.State
}

// Agent describes an agent. One that was deleted is described too, without a Version and with the
// Head that its chain goes on from, and so is one that never was, or was forgotten, if it would not
// start from 0; else the error matches hawser.ErrNotFound.
func (v *View) Agent(id hawser.AgentID) (hawser.Agent, error) {
	rec, err := v.agent(id)
	if err != nil {
		return hawser.Agent{}, err
	}
	return v.describe(id, rec)
}

func (v *View) agent(id hawser.AgentID) (table.AgentRecord, error) {
	if !table.ValidAgent(id) {
		return table.AgentRecord{}, table.Invalid("agent", "its name is not valid")
	}
	rec, err := v.known(id)
	if err == nil && rec.Head == 0 {
		msg := "there is no such agent"
		if rec.Journal != 0 {
			msg += ` with a version, but it has begun effects: "hawser effect list" shows them`
		}
		err = table.NotFound("agent", id, msg)
	}
	return rec, err
}

// known returns the record of an agent. One that never was starts at the floor
// of its namespace.
func (v *View) known(id hawser.AgentID) (table.AgentRecord, error) {
	if v.State.Importing {
		return table.AgentRecord{}, table.ErrImporting()
	}
	var scratch []byte
	rec, family, err := table.ReadAgent(v.Snap, &scratch, id)
	if err != nil || family != 0 {
		return rec, err
	}
	floor, err := v.floor(id.Namespace)
	return floor.Start(), err
}

func (v *View) describe(id hawser.AgentID, rec table.AgentRecord) (hawser.Agent, error) {
	a := hawser.Agent{ID: id, Head: rec.Head, Versions: rec.Versions, StoredSize: int64(rec.Stored), CreatedAt: table.Unix(rec.Created), Epoch: rec.Epoch, Fenced: rec.Fenced}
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

// chain returns a record that must be there.
func (v *View) chain(id hawser.AgentID, number uint64) (*table.VersionRecord, error) {
	var scratch []byte
	rec, err := table.ReadVersion(v.Snap, &scratch, id, number)
	if err == nil && rec == nil {
		err = table.DamagedKey("record", id, number)
	}
	return rec, err
}

// Version describes one version; number 0 is the head. A number that was
// never given, or was given to a delete, and every number of a deleted agent,
// is hawser.ErrNotFound; a version that was removed is hawser.ErrVersionGone.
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

// versionOf is version for an agent that was read.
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

// badVersion is for a version that was marked bad.
func badVersion(id hawser.AgentID, rec *table.VersionRecord) error {
	return &hawser.Error{
		Code: hawser.CodeCorrupt, Op: "version", Key: fmt.Sprintf("%s@%d", id, rec.Number),
		Msg: "it is marked bad; list the versions (hawser state versions), and restore or roll back to one that is live (hawser state rollback)",
	}
}

// corruptVersion is for a version that err keeps from being rebuilt.
func corruptVersion(id hawser.AgentID, rec *table.VersionRecord, err error) error {
	return &hawser.Error{Code: hawser.CodeCorrupt, Op: "version", Key: fmt.Sprintf("%s@%d", id, rec.Number), Err: err}
}

// Tx reads the view's moment. It is for one caller.
func (v *View) Tx() *table.Tx { return table.NewTx(v.Snap, &table.Recent{}, nil, v.State) }

// Claims returns who held what and who waited for it at the view's moment. What it returns
// is for one goroutine.
func (v *View) Claims() claim.Claims { return claim.Claims{Tx: v.Tx()} }

// Inboxes returns the messages and sessions of the view's moment. It is for one goroutine.
func (v *View) Inboxes() inbox.Inboxes { return inbox.Inboxes{Tx: v.Tx()} }

// ExpiredSessions is [inbox.Inboxes.ExpiredSessions].
func (v *View) ExpiredSessions(now time.Time, limit int) ([]inbox.SessionRef, error) {
	return v.Inboxes().ExpiredSessions(now, limit)
}

// Journals returns the effects of agents at the view's moment. It is for one goroutine.
func (v *View) Journals() effect.Journals { return effect.Journals{Claims: v.Claims()} }

// scan is [table.Tx.Scan] of the view's moment.
func (v *View) scan(lower, upper []byte, yield func(key, value []byte) (bool, error)) error {
	return v.Tx().Scan(lower, upper, yield)
}
