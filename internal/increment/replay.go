// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package increment

import (
	"context"
	"errors"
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

func (s Selection) contains(id hawser.AgentID) bool {
	return s.isAll() || id.Namespace == s.Namespace &&
		(s.Prefix == "" || id.Name == s.Prefix || strings.HasPrefix(id.Name, strings.TrimSuffix(s.Prefix, "/")+"/"))
}

// Replay computes the state at the end of a chain: a full archive and the increments after it. It is
// not safe for concurrent use, and must not be used after an error.
type Replay struct {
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
}

// NewReplay loads the selected part of base into db, which must be empty.
func NewReplay(ctx context.Context, db *engine.DB, base *snapshot.Archive, s Selection) (*Replay, error) {
	r := &Replay{
		store: store{db: db}, selection: s, header: base.Header(),
		floors: map[string]snapshot.Floor{}, inboxFloors: map[string]uint64{}, purged: map[string]bool{},
	}
	l := loader{Replay: r}
	load := l.all
	if !s.isAll() {
		load = l.selected
	}
	return r, errors.Join(load(ctx, base), r.store.commit())
}

// Header returns the header of the file that was applied last, in the form of an archive's header.
func (r *Replay) Header() snapshot.Header { return r.header }

// Apply applies an increment, which must follow the current state; see [Header.Follows].
func (r *Replay) Apply(ctx context.Context, in *Reader) error {
	if !in.Header().Follows(r.header) {
		return corrupt("the increment does not continue the previous file")
	}
	complete := map[hawser.AgentID]bool{}
	for rec, err := range in.Records() {
		if err = errors.Join(err, ctx.Err()); err == nil && (len(rec.Users) == 0 || slices.ContainsFunc(rec.Users, r.selection.contains)) {
			err = r.apply(rec, complete)
		}
		if err != nil {
			return errors.Join(err, r.store.commit())
		}
	}
	r.header = in.Header().Archive()
	return r.store.commit()
}

// apply applies one record. complete contains the agents whose whole history is in the increment.
func (r *Replay) apply(rec Record, complete map[hawser.AgentID]bool) error {
	switch kind := rec.Key[0]; {
	case kind == kindPurged:
		r.purged[string(rec.Key)] = true
		return nil
	case kind == kindComplete:
		for _, id := range rec.Users {
			complete[id] = true
			delete(r.purged, string(purgedKey(id)))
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
		_, isKnown, err := r.store.db.Get(rec.Key)
		if err != nil {
			return err
		}
		if !isKnown { // the agent was purged from the full archive
			r.purged[string(purgedKey(rec.Users[0]))] = true
		}
	}
	return r.store.set(rec.Key, rec.Value)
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
