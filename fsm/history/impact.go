// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// Affected is an agent with versions that depend on a given version.
type Affected struct {
	Agent hawser.AgentID
	// Versions lists the dependent versions that still exist, in ascending order.
	Versions []uint64
	// Via is the version on which Versions[0] directly depends.
	Via hawser.VersionRef
}

// maxImpactReads limits the records and references that one [View.Impact] call reads.
const maxImpactReads = 200_000

// Impact lists the versions that depend on ref, directly or indirectly. A version depends on the
// versions that its save named, on the senders of the messages it consumed, on the origin of a
// rollback or fork, and, for a save, on the previous version. Impact lists at most limit agents (0
// means hawser.MaxPage), in the order in which it reaches them, and reads at most 200,000 records
// and references. If truncated is true, there may be more agents, and more versions of the listed
// agents.
//
// ref itself may have been removed. A removed version is assumed to have depended on the previous
// one. Its other dependencies are lost, so versions that depend on ref only through them are not
// found. Errors are those of Agent and of ctx, and hawser.ErrNotFound for a version that the agent
// never had and that no save has named.
func (v *View) Impact(ctx context.Context, ref hawser.VersionRef, limit int) (affected []Affected, truncated bool, err error) {
	return v.impact(ctx, ref, limit, maxImpactReads)
}

func (v *View) impact(ctx context.Context, ref hawser.VersionRef, limit, reads int) (affected []Affected, truncated bool, err error) {
	// Other agents may still depend on an agent whose tombstone was removed, which has raised the floor.
	rec, missing := v.agent(ref.Agent)
	if missing != nil && rec.Inherited == 0 {
		return nil, false, missing
	}
	if limit <= 0 {
		limit = hawser.MaxPage
	}
	im := &impact{v: v, left: reads, limit: limit + 1, agents: make(map[hawser.AgentID]*reached)} // allow one extra agent, because the search visits ref's own agent but may omit it from the result
	im.reach(ref, hawser.VersionRef{})
	for len(im.todo) > 0 && im.left > 0 {
		r := im.todo[0]
		im.todo = im.todo[1:]
		if err := im.follow(ctx, r); err != nil {
			return nil, false, err
		}
	}
	im.truncated = im.truncated || len(im.todo) > 0
	for _, r := range im.order {
		if len(r.versions) == 0 {
			continue
		}
		if len(affected) == limit {
			return affected, true, nil
		}
		affected = append(affected, Affected{Agent: r.id, Versions: r.versions, Via: r.via})
	}
	if missing != nil && len(affected) == 0 {
		return nil, false, missing
	}
	if ref.Number > rec.Head && len(affected) == 0 && !im.truncated { // the version never existed; report that, because an empty list would suggest that nothing depends on it
		return nil, false, table.NotFound("impact", ref.Agent, fmt.Sprintf("the agent has no version %d; its highest number is %d", ref.Number, rec.Head))
	}
	return affected, im.truncated, nil
}

// impact holds the state of one search for the versions that depend on a given version.
type impact struct {
	v *View
	// left is the remaining budget of records and references to read.
	left int
	// limit is the maximum number of agents to follow. truncated is set if the search was cut
	// short.
	limit     int
	truncated bool
	agents    map[hawser.AgentID]*reached
	// order lists the agents in the order in which the search reached them. todo lists the agents
	// whose newly reached versions must still be followed.
	order, todo []*reached
}

// reached lists the versions of one agent that the search for dependent versions has found.
type reached struct {
	id hawser.AgentID
	// seeds lists the versions of this agent that the search found in the index of derived
	// versions. It maps each version number to the version that it was derived from. The version at
	// which the search started maps to zero.
	seeds  map[uint64]hawser.VersionRef
	queued bool
	// versions lists the agent's existing versions that depend on the version at which the search
	// started. via is the version on which the first of them depends.
	versions []uint64
	via      hawser.VersionRef
}

// reach records that version ref depends on version via.
func (im *impact) reach(ref, via hawser.VersionRef) {
	r, ok := im.agents[ref.Agent]
	if !ok {
		if len(im.order) == im.limit {
			im.truncated = true
			return
		}
		r = &reached{id: ref.Agent, seeds: make(map[uint64]hawser.VersionRef)}
		im.agents[ref.Agent] = r
		im.order = append(im.order, r)
	}
	if _, ok := r.seeds[ref.Number]; ok {
		return
	}
	r.seeds[ref.Number] = via
	if !r.queued {
		r.queued = true
		im.todo = append(im.todo, r)
	}
}

// follow extends the search from the versions that were reached in one agent. It finds the agent's
// later versions that depend on them, and then the versions of other agents that were derived from
// those.
func (im *impact) follow(ctx context.Context, r *reached) error {
	r.queued, r.versions = false, nil
	a, _, err := table.ReadAgent(im.v.Snap, new([]byte), r.id)
	if err != nil {
		return err
	}
	oldest := ^uint64(0)
	for number := range r.seeds { // the minimum does not depend on map order
		oldest = min(oldest, number)
	}
	line := lineage{numbers: []uint64{oldest}, on: []bool{true}, head: a.Head}
	take := func(l link) (bool, error) {
		if !im.read() {
			line.head = l.number - 1
			return false, nil
		}
		via, hit := r.seeds[l.number]
		if !hit {
			via, hit = hawser.VersionRef{Agent: r.id, Number: l.on}, l.on != 0 && line.at(l.on)
		}
		if l.number > oldest {
			line.numbers, line.on = append(line.numbers, l.number), append(line.on, hit)
		}
		if hit && !via.IsZero() && !l.gone && l.number > a.Floor {
			if len(r.versions) == 0 {
				r.via = via
			}
			r.versions = append(r.versions, l.number)
		}
		return true, nil
	}
	load := func(dst []link, from, to uint64) ([]link, error) { return im.links(ctx, dst, r.id, from, to) }
	if err := ascend(oldest, a.Head, maxLinks, load, take); err != nil {
		return err
	}
	return im.derived(ctx, r.id, line)
}

// read charges one record read to the search's budget. If the budget is already used up, it marks
// the result as truncated and returns false.
func (im *impact) read() bool {
	if im.left == 0 {
		im.truncated = true
		return false
	}
	im.left--
	return true
}

// maxLinks limits how many dependencies between an agent's versions the search holds in memory at a
// time.
const maxLinks = 1 << 10

// link records that the version with the given number depends on another version of the same agent.
// The field on is the number of that other version, or 0 if there is none.
type link struct {
	number, on uint64
	gone       bool
}

// links appends to dst the dependency of each of an agent's versions in [oldest, head], newest
// first. It stops once dst has more than maxLinks elements.
func (im *impact) links(ctx context.Context, dst []link, id hawser.AgentID, oldest, head uint64) ([]link, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	it, err := im.v.Snap.Iter(table.VersionKey(nil, id, head), append(table.VersionKey(nil, id, oldest), 0))
	if err != nil {
		return nil, err
	}
	for err == nil && len(dst) <= maxLinks && it.Next() {
		var rec *table.VersionRecord
		if rec, err = table.Parse[table.VersionRecord](it.Value()); err != nil {
			err = table.DamagedKey("record", id, 0)
			break
		}
		dst = append(dst, link{rec.Number, dependsOn(rec), rec.State == hawser.VersionGone})
	}
	if err := errors.Join(err, it.Close()); err != nil {
		return nil, err
	}
	return dst, nil
}

// dependsOn returns the number of the earlier version of the same agent on which version c depends,
// or 0 if there is none.
func dependsOn(c *table.VersionRecord) uint64 {
	switch c.Kind {
	case hawser.RequestRollback:
		if c.State == hawser.VersionGone { // a removed version no longer records the target of its rollback
			return c.Number - 1
		}
		return c.Origin.Number
	case hawser.RequestFork, hawser.RequestDelete:
		return 0
	case hawser.RequestSave, hawser.RequestTxn, hawser.RequestCutRollback:
	}
	return c.Parent
}

// derived looks up the given versions of an agent in the index of derived versions, and adds the
// versions that were derived from them to the search.
func (im *impact) derived(ctx context.Context, id hawser.AgentID, line lineage) error {
	lower := derivedFromKey(nil, hawser.VersionRef{Agent: id, Number: line.numbers[0]})
	upper := table.KeyAfter(append(table.AgentKey(nil, table.PrefixDerived, id), 0))
	it, err := im.v.Snap.Iter(lower, upper)
	if err != nil {
		return err
	}
	for it.Next() && im.read() {
		if err := ctx.Err(); err != nil {
			return errors.Join(err, it.Close())
		}
		source, version, ok := splitDerivedKey(it.Key())
		if !ok {
			return errors.Join(table.Damaged("index of derived versions", table.ErrMalformed), it.Close())
		}
		if line.at(source.Number) {
			im.reach(version, source)
		}
	}
	return it.Close()
}

// lineage records which versions of one agent depend on the version at which the search started.
// The field numbers lists version numbers in ascending order, and on[i] is set if version
// numbers[i] is such a dependent version. A version up to head that is not listed is dependent if
// the nearest listed version below it is.
type lineage struct {
	numbers []uint64
	on      []bool
	head    uint64
}

func (l lineage) at(number uint64) bool {
	i, found := slices.BinarySearch(l.numbers, number)
	if !found {
		i--
	}
	return i >= 0 && l.on[i] && (found || number <= l.head)
}

// sources calls f for each version that c explicitly depends on, and that therefore belongs in the
// index of derived versions. These are the versions in c.Derived and the source of a fork. sources
// skips dependencies that follow from the order of the agent's own versions.
func sources(c *table.VersionRecord, id hawser.AgentID, f func(source hawser.VersionRef)) {
	for _, source := range c.Derived {
		f(source)
	}
	if !c.Origin.IsZero() && c.Origin.Agent != id {
		f(c.Origin)
	}
}

// deriveFromSenders marks rec as derived from the versions of other agents that sent the messages
// that s consumes. It skips the agent's own messages, because rec already depends on the agent's
// earlier versions.
func (c Histories) deriveFromSenders(s *Save, rec *table.VersionRecord) error {
	if c.State.Level < table.Level2 {
		return nil
	}
	for _, n := range s.Consume {
		from, err := c.Inboxes.Sender(s.Agent, n)
		if err != nil {
			return err
		}
		if !from.IsZero() && from.Agent != s.Agent && len(rec.Derived) < maxDerived && !slices.Contains(rec.Derived, from) {
			rec.Derived = append(slices.Clip(rec.Derived), from)
		}
	}
	return nil
}

func (c Histories) putDerived(id hawser.AgentID, rec *table.VersionRecord) {
	sources(rec, id, func(source hawser.VersionRef) {
		c.Key = derivedKey(c.Key[:0], source, hawser.VersionRef{Agent: id, Number: rec.Number})
		c.Set(c.Key)
	})
}

func (c Histories) dropDerived(id hawser.AgentID, rec *table.VersionRecord) {
	sources(rec, id, func(source hawser.VersionRef) {
		c.Key = derivedKey(c.Key[:0], source, hawser.VersionRef{Agent: id, Number: rec.Number})
		c.Delete(c.Key)
	})
}

// derivedFromKey appends the key prefix of all versions derived from source.
func derivedFromKey(dst []byte, source hawser.VersionRef) []byte {
	return binary.BigEndian.AppendUint64(append(table.AgentKey(dst, table.PrefixDerived, source.Agent), 0), source.Number)
}

func derivedKey(dst []byte, source, version hawser.VersionRef) []byte {
	dst = append(append(derivedFromKey(dst, source), version.Agent.Namespace...), 0)
	dst = append(append(dst, version.Agent.Name...), 0)
	return binary.BigEndian.AppendUint64(dst, version.Number)
}

// splitDerivedKey is the inverse of derivedKey.
func splitDerivedKey(key []byte) (source, version hawser.VersionRef, ok bool) {
	if len(key) == 0 || key[0] != table.PrefixDerived {
		return source, version, false
	}
	source, rest, ok := table.SplitRef(key[1:])
	if !ok {
		return source, version, false
	}
	version, rest, ok = table.SplitRef(rest)
	return source, version, ok && len(rest) == 0
}
