// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package increment

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/storage/engine"
	"github.com/hawserdb/hawser/snapshot"
)

// Selection limits a [Replay] to the histories of some agents, as in [snapshot.Archive.Agents]. The
// zero value selects everything, including items such as access rules that are not part of any
// agent's history.
type Selection struct{ Namespace, Prefix string }

func (s Selection) isAll() bool { return s.Namespace == "" }

// Needs reports whether a [Replay] with this selection applies the record.
func (s Selection) Needs(rec Record) bool {
	return len(rec.Users) == 0 || slices.ContainsFunc(rec.Users, s.contains)
}

func (s Selection) contains(id hawser.AgentID) bool {
	return s.isAll() || id.Namespace == s.Namespace &&
		(s.Prefix == "" || id.Name == s.Prefix || strings.HasPrefix(id.Name, strings.TrimSuffix(s.Prefix, "/")+"/"))
}

// Replay computes the state at the end of a chain: a full archive and the increments after it. It is
// not safe for concurrent use, and must not be used after an error.
type Replay struct {
	base      base
	store     store
	selection Selection
	header    snapshot.Header
	// floors and inboxFloors hold, for each namespace, the highest starting numbers seen so far:
	// the version number and epoch for new agents, and the message number for new inboxes.
	floors      map[string]snapshot.Floor
	inboxFloors map[string]uint64
	// purged contains the purgedKey of each agent that a purge has removed from some file of the
	// chain. The remaining data of such an agent is incomplete, so the result omits it.
	purged map[string]bool
	// A purge also removes the records of consumed messages, so an agent that returns after a purge must
	// not get its earlier inbox back. stale contains the purgedKey of each agent that a purge has removed
	// from an increment, until the agent's next record. emptied contains the agents that had such a record.
	stale   map[string]bool
	emptied map[hawser.AgentID]bool
}

// NewReplay returns a Replay that starts with the selected part of the archive full. It stores the records
// of the increments in db, which must be empty. It does not read the archive before [Replay.Export].
func NewReplay(db *engine.DB, full *snapshot.Archive, s Selection) *Replay {
	return &Replay{
		base: base{Archive: full, cursor: full.NewCursor()}, store: store{db: db}, selection: s, header: full.Header(),
		floors: map[string]snapshot.Floor{}, inboxFloors: map[string]uint64{}, purged: map[string]bool{},
		stale: map[string]bool{}, emptied: map[hawser.AgentID]bool{},
	}
}

// Header returns the header of the full archive, with the changes of the increments so far.
func (r *Replay) Header() snapshot.Header { return r.header }

// Apply applies an increment, which must follow the current state; see [Header.Follows].
func (r *Replay) Apply(ctx context.Context, in *Reader) error {
	h, to := &r.header, in.Header()
	if !to.Follows(*h) || to.TxnLog != h.TxnLog || to.Fences != h.Fences || to.Steps != h.Steps {
		return corrupt("the increment does not continue the previous file")
	}
	complete := map[hawser.AgentID]bool{}
	for rec, err := range in.Records() {
		if err = errors.Join(err, ctx.Err()); err == nil && r.selection.Needs(rec) {
			err = r.apply(rec, complete)
		}
		if err != nil {
			return errors.Join(err, r.store.commit())
		}
	}
	h.Revision, h.CreatedAt, h.Position, h.Continues, h.Work = to.Revision, to.CreatedAt, to.To, cmp.Or(to.Continues, h.Continues), true
	return r.store.commit()
}

// apply applies one record. complete contains the agents whose whole history is in the increment.
func (r *Replay) apply(rec Record, complete map[hawser.AgentID]bool) error {
	for _, id := range rec.Users {
		if err := r.emptyStaleInbox(id); err != nil {
			return err
		}
	}
	switch kind := rec.Key[0]; {
	case kind == kindPurged:
		r.purged[string(rec.Key)], r.stale[string(rec.Key)] = true, true
		return nil
	case kind == kindAccess:
		r.header.AccessWithheld = false
	case kind == kindComplete:
		for _, id := range rec.Users {
			complete[id] = true
			delete(r.purged, string(purgedKey(id)))
			if err := r.store.forget(nameKey(kindContinued, id.Namespace, id.Name)); err != nil {
				return err
			}
		}
		return nil
	case kind == kindFloor:
		floor, err := parseItem[*snapshot.Floor](rec.Value)
		if err == nil {
			r.raiseFloor(*floor)
		}
		return err
	case kind == kindInboxFloor:
		box, err := parseItem[*snapshot.Inbox](rec.Value)
		if err == nil {
			r.raiseInboxFloor(box)
		}
		return err
	case kind == kindAgent && len(rec.Users) == 1 && !complete[rec.Users[0]]:
		if err := r.checkKnown(rec.Key, rec.Users[0]); err != nil {
			return err
		}
	}
	return r.store.set(rec.Key, rec.Value)
}

// emptyStaleInbox discards an agent's inbox and step commits if a purge has removed the agent from an
// earlier increment, and no record of the agent has followed yet.
func (r *Replay) emptyStaleInbox(id hawser.AgentID) error {
	if len(r.stale) == 0 || !r.stale[string(purgedKey(id))] {
		return nil
	}
	delete(r.stale, string(purgedKey(id)))
	r.emptied[id] = true
	value, _, err := r.store.db.Get(InboxKey(id))
	if err != nil {
		return err
	}
	if len(value) > 0 {
		box, err := parseItem[*snapshot.Inbox](value)
		if err != nil {
			return err
		}
		r.raiseInboxFloor(box)
	}
	r.store.pending().DeleteRange(MessageKey(id, 0), append(MessageKey(id, math.MaxUint64), 0))
	r.store.pending().DeleteRange(KeptKey(id), append(KeptKey(id), 1))
	commits := nameKey(kindStepCommit, id.Namespace, id.Name)
	r.store.pending().DeleteRange(commits, slices.Concat(commits, Key{1}))
	return r.store.forget(InboxKey(id))
}

// checkKnown handles an agent whose history an increment continues. If the current state lacks the agent,
// a purge has removed it from an earlier file. [exporter.findPurged] checks the full archive for all such
// agents at once, because each search of its table would be a read.
func (r *Replay) checkKnown(key Key, id hawser.AgentID) error {
	value, isChanged, err := r.store.db.Get(key)
	switch {
	case err != nil:
		return err
	case !isChanged:
		return r.store.set(nameKey(kindContinued, id.Namespace, id.Name), purgedKey(id))
	case len(value) == 0:
		r.purged[string(purgedKey(id))] = true
	}
	return nil
}

func (r *Replay) raiseFloor(to snapshot.Floor) {
	was := r.floors[to.Namespace]
	r.floors[to.Namespace] = snapshot.Floor{Namespace: to.Namespace, Number: max(was.Number, to.Number), Epoch: max(was.Epoch, to.Epoch)}
}

func (r *Replay) raiseInboxFloor(to *snapshot.Inbox) {
	if to.Last > 0 {
		r.inboxFloors[to.ID.Namespace] = max(r.inboxFloors[to.ID.Namespace], to.Last)
	}
}

func (r *Replay) isPurged(id hawser.AgentID) bool {
	return len(r.purged) > 0 && r.purged[string(purgedKey(id))]
}
