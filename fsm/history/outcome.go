// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"fmt"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// OutcomeState indicates whether a request was executed.
type OutcomeState uint8

const (
	// OutcomeDone means that the request was executed.
	OutcomeDone OutcomeState = iota + 1
	// OutcomeNotDone means that the request has not been executed so far. An attempt that is still
	// in flight may execute it later.
	OutcomeNotDone
	// OutcomeExpired means that the outcome is unknown, because too many numbers follow the one
	// that the request saw.
	OutcomeExpired
)

// String returns the name of the state.
func (o OutcomeState) String() string {
	switch o {
	case OutcomeDone:
		return "done"
	case OutcomeNotDone:
		return "not done"
	case OutcomeExpired:
		return "expired"
	}
	return fmt.Sprintf("outcome %d", uint8(o))
}

// Outcome describes the outcome of a request.
type Outcome struct {
	State OutcomeState
	// Number is the request's number in the chain, or 0 unless it was executed.
	Number   uint64
	Revision hawser.Revision
	// Version is the current description of the version that a save, rollback or fork created.
	Version hawser.Version
	// Moved identifies the messages that a save has consumed and sent: see [Save.Moved].
	Moved []byte
}

// Outcome looks up the outcome of a request without executing it. expect is the condition of a save
// or rollback. A delete's condition is Request.Seen, and a fork requires that there is no version.
// Errors match hawser.ErrWrongGeneration or hawser.ErrRequestMismatch.
func (v *View) Outcome(id hawser.AgentID, kind hawser.RequestKind, q Request, expect *uint64) (Outcome, error) {
	if !table.ValidAgent(id) {
		return Outcome{}, table.Invalid("outcome", "the agent's name is not valid")
	}
	if q.Generation != 0 && q.Generation != v.State.Generation {
		return Outcome{}, table.WrongGeneration("outcome", id, q.Generation, v.State.Generation)
	}
	switch kind {
	case hawser.RequestDelete:
		expect = &q.Seen
	case hawser.RequestFork:
		expect = new(uint64)
	case hawser.RequestSave, hawser.RequestRollback, hawser.RequestTxn, hawser.RequestCutRollback:
	}
	rec, err := v.known(id)
	if err != nil {
		return Outcome{}, err
	}
	var found *table.VersionRecord
	if low := searchFloor(rec.Head, q); low < rec.Head {
		if found, err = findRequest(v.Snap, id, rec.Head, low, q.Nonce, func(uint64, hawser.Nonce) {}); err != nil {
			return Outcome{}, err
		}
	}
	switch {
	case found != nil && !isOf(found, kind, expect):
		return Outcome{}, mismatch("outcome", id, found.Number)
	case found != nil:
		out := Outcome{State: OutcomeDone, Number: found.Number, Revision: found.Revision, Moved: found.Moved}
		if kind.MakesVersion() {
			out.Version = visible(id, rec.Floor, found)
		}
		return out, nil
	case isExpired(&rec, q):
		return Outcome{State: OutcomeExpired}, nil
	}
	return Outcome{State: OutcomeNotDone}, nil
}
