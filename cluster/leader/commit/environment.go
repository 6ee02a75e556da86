// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package commit

import (
	"cmp"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/twophase"
)

// This file implements [environment] for a term. All methods require the term's lock.

// read calls f with the state of the current update. After an error it returns the zero value, and the
// update closes the term.
func read[T any](t *term, f func(twophase.Txns) (T, error)) (value T) {
	if t.view == nil && t.failure == nil {
		if t.view, t.failure = t.View(); t.failure == nil {
			t.state = t.view.Txns()
		}
	}
	if t.failure != nil {
		return value
	}
	found, err := f(t.state)
	if t.failure = err; err != nil {
		return value
	}
	return found
}

func (t *term) closeView() {
	if t.view != nil {
		t.failure = cmp.Or(t.failure, t.view.Close())
		t.view = nil
		t.state = twophase.Txns{}
	}
}

func (t *term) voterStatus(agent hawser.AgentID) twophase.VoterStatus {
	return read(t, func(c twophase.Txns) (twophase.VoterStatus, error) { return c.VoterStatus(agent) })
}

func (t *term) isNew(b *twophase.BeginTxn, now int64) bool {
	return read(t, func(c twophase.Txns) (bool, error) { return c.IsNew(b, now) })
}

func (t *term) record(id hawser.TxnID) *twophase.Recorded {
	return read(t, func(c twophase.Txns) (*twophase.Recorded, error) { return c.Recorded(id) })
}

func (t *term) unfinished() []*twophase.Recorded { return read(t, twophase.Txns.Unfinished) }

func (t *term) payload(id hawser.TxnID, participant int) []byte {
	return read(t, func(c twophase.Txns) ([]byte, error) { return c.Payload(id, participant) })
}

func (t *term) committedVersion(id hawser.TxnID, attempt uint64, agent hawser.AgentID) (version uint64, hasCommitted bool) {
	version = read(t, func(c twophase.Txns) (version uint64, err error) {
		version, hasCommitted, err = c.CommittedVersion(id, attempt, agent)
		return version, err
	})
	return version, hasCommitted
}

func (t *term) committedHead(agent hawser.AgentID) uint64 {
	return read(t, func(c twophase.Txns) (uint64, error) { return c.CommittedHead(agent) })
}

func (t *term) propose(command fsm.Command) error {
	if t.failure != nil {
		return errNotLeading
	}
	if len(t.inFlight) == cap(t.inFlight) {
		return hawser.Errorf(hawser.CodeOverloaded, "transaction", "", "too many decisions are queued on the leader")
	}
	wait, err := t.start(command)
	if err == nil {
		t.inFlight <- flight{command, wait}
	}
	return err
}
