// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package audit

import (
	"fmt"
	"slices"
	"time"

	"github.com/hawserdb/hawser/fsm/table"
)

// maxNotes limits each of the three lists in one [Record]: audit notes, cluster history facts and
// members. It is frozen at [table.Level2].
const maxNotes = 256

// minFact is the minimum encoded size of a fact.
const minFact = 11

// Record is a command that adds audit entries and cluster history events which no other command
// produces. They describe membership changes, rejected calls, reads, and facts that nodes observed.
// An empty Record only removes expired entries, and Result.More reports whether more remain.
type Record struct {
	Notes []Note
	Facts []Fact
	// Members, if set, lists all nodes of the cluster. The machine records the changes since the
	// previous list.
	Members []Member
}

// Fields implements [table.Record].
func (r *Record) Fields(f *table.Fields) {
	for i := range table.Items(f, 12, &r.Notes) {
		r.Notes[i].Fields(f)
	}
	if f.More(len(r.Facts)+len(r.Members) > 0) {
		for i := range table.Items(f, minFact, &r.Facts) {
			r.Facts[i].Fields(f)
		}
		(*members)(&r.Members).fields(f)
		f.Check(len(r.Facts)+len(r.Members) > 0)
	}
}

// Traits implements fsm.Treated.
func (r *Record) Traits() table.Traits { return table.Traits{DuringImport: true} }

// Apply adds audit entries and cluster history events. They are not part of the users' state, so
// the revision does not change.
func (r *Record) Apply(tx *table.Tx) (table.Result, error) {
	if max(len(r.Notes), len(r.Facts), len(r.Members)) > maxNotes {
		return tx.Refuse(table.Invalid("record", fmt.Sprintf("more than %d notes, facts or members", maxNotes)))
	}
	for i := range r.Facts {
		if r.Facts[i].Kind.IsOfAgent() {
			return tx.Refuse(table.Invalid("record", "only the state machine can record facts about agents"))
		}
	}
	if len(r.Notes)+len(r.Facts)+len(r.Members) == 0 {
		return r.trim(tx)
	}
	facts := r.Facts
	if r.Members != nil {
		changed, err := members(r.Members).compare(tx)
		if err != nil {
			return table.Result{}, err
		}
		facts = append(slices.Clip(facts), changed...)
	}
	if err := AddFacts(tx, facts...); err != nil {
		return table.Result{}, err
	}
	if len(r.Notes) == 0 {
		return tx.Result(), nil
	}
	entries := make([]*Entry, len(r.Notes))
	for i := range r.Notes {
		entries[i] = &Entry{Note: r.Notes[i]}
	}
	return tx.Result(), write(tx, entries...)
}

func (r *Record) trim(tx *table.Tx) (table.Result, error) {
	b, err := getter(tx.Get).metadata()
	if err != nil {
		return table.Result{}, err
	}
	res := tx.Result()
	if res.More, err = b.trim(tx, maxTrimmed); err != nil {
		return table.Result{}, err
	}
	tx.Put(metadataKey(), table.Encode(nil, b))
	return res, nil
}

// SetSettings changes the settings of the audit log. Entries beyond the new limits are removed as new
// entries arrive.
type SetSettings struct{ Settings }

// Apply validates and stores the new settings of the audit log.
func (s *SetSettings) Apply(tx *table.Tx) (table.Result, error) {
	if s.MaxAge < time.Hour || s.MaxBytes < minBytes {
		return tx.Refuse(table.Invalid("audit", "the retention period must be at least 1 hour, and the size limit at least 1 MiB"))
	}
	b, err := getter(tx.Get).metadata()
	if err != nil {
		return table.Result{}, err
	}
	b.Settings = s.Settings
	tx.Put(metadataKey(), table.Encode(nil, b))
	return tx.Result(), nil
}

// Traits implements fsm.Treated.
func (s *SetSettings) Traits() table.Traits { return table.Traits{DuringImport: true} }

// Note implements [Noted].
func (s *SetSettings) Note() *Note {
	reads := "without reads"
	if s.Reads {
		reads = "with reads"
	}
	return &Note{Action: "set audit", Detail: fmt.Sprintf("keep %s in %d bytes, %s", s.MaxAge, s.MaxBytes, reads)}
}
