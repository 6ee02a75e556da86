// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package history

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/internal/storage/engine"
	"github.com/hawserdb/hawser/snapshot"
)

// Export yields the view's contents as archive items, in archive order. It exports all namespaces,
// one namespace, or the agents under a prefix in one namespace, as in [View.Agents]. It includes
// deleted agents with their counters, but not agents that were claimed and never saved. It stops at
// the first error from yield and returns it. yield must not retain or modify the items.
//
// Export holds in memory the content locations of one agent, and the set of shared segments already
// yielded. A content that fails its checksum causes hawser.ErrCorrupt; another node may have an
// intact copy.
func (v *View) Export(ctx context.Context, namespace, prefix string, yield func(snapshot.Item) error) (err error) {
	if v.State.Importing {
		return table.ErrImporting()
	}
	s, err := table.Select(namespace, prefix)
	if err != nil {
		return err
	}
	x := &exporter{v: v, shared: map[uint64]uint32{}, emit: func(item snapshot.Item) error {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		return yield(item)
	}}
	for _, it := range []**engine.Iterator{&x.records, &x.contents} {
		if *it, err = v.Snap.Iter([]byte{table.PrefixSegment}, []byte{table.PrefixSegment + 1}); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, (*it).Close()) }()
	}
	if v.HasTxnLog() {
		if err := x.emit(v.marker()); err != nil {
			return err
		}
	}
	if err := x.policies(s); err != nil {
		return err
	}
	if err := x.floors(s); err != nil {
		return err
	}
	return v.selected(s, func(id hawser.AgentID, a table.AgentRecord) error { return x.agent(ctx, id, a) })
}

// HasTxnLog reports whether an archive of the view has at least format 5. That is so from
// [table.Level7] on, because older members cannot read the format.
func (v *View) HasTxnLog() bool { return v.State.Level >= table.Level7 }

// HasFences is like [View.HasTxnLog] for format 6 and [table.Level8].
func (v *View) HasFences() bool { return v.State.Level >= table.Level8 }

// HasSteps is like [View.HasTxnLog] for format 7 and [table.Level11].
func (v *View) HasSteps() bool { return v.State.Level >= table.Level11 }

// marker returns the item that declares the format of an archive of the view.
func (v *View) marker() *snapshot.TxnLogMarker {
	m := &snapshot.TxnLogMarker{Fences: v.HasFences(), Steps: v.HasSteps()}
	if m.Steps {
		m.Origin = v.State.KeyOrigin()
	}
	return m
}

// CountAgents returns how many agents [View.Export] yields, deleted ones
// included. It reads their records.
func (v *View) CountAgents(ctx context.Context, namespace, prefix string) (agents uint64, err error) {
	s, err := table.Select(namespace, prefix)
	if err != nil {
		return 0, err
	}
	err = v.selected(s, func(hawser.AgentID, table.AgentRecord) error {
		agents++
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		return nil
	})
	return agents, err
}

// selected calls f for each agent in the selection s, in ascending order.
func (v *View) selected(s table.Selection, f func(hawser.AgentID, table.AgentRecord) error) error {
	if s.Namespace == "" {
		return v.between(nil, nil, f)
	}
	if s.Root != "" {
		key := table.AgentKey(nil, 0, hawser.AgentID{Namespace: s.Namespace, Name: s.Root})[1:]
		if err := v.between(key, append(bytes.Clone(key), 0), f); err != nil {
			return err
		}
	}
	lower := table.AgentKey(nil, 0, hawser.AgentID{Namespace: s.Namespace, Name: s.Below})[1:]
	return v.between(lower, table.KeyAfter(lower), f)
}

// between calls f for each agent whose key, without the prefix byte, lies in [lower, upper). A nil
// upper means no bound. It includes deleted agents, and skips agents that never had a version
// number.
func (v *View) between(lower, upper []byte, f func(hawser.AgentID, table.AgentRecord) error) (err error) {
	var streams [2]agentStream
	for i, prefix := range [...]byte{table.PrefixAgent, table.PrefixTombstone} {
		end := append([]byte{prefix}, upper...)
		if upper == nil {
			end = []byte{prefix + 1}
		}
		it, openErr := v.Snap.Iter(append([]byte{prefix}, lower...), end)
		if openErr != nil {
			return openErr
		}
		defer func() { err = errors.Join(err, it.Close()) }()
		streams[i].it = it
		streams[i].next()
	}
	for {
		next := &streams[0]
		if next.key == nil || streams[1].key != nil && bytes.Compare(streams[1].key, next.key) < 0 {
			next = &streams[1]
		}
		if next.key == nil {
			return nil
		}
		id, ok := table.SplitAgentKey(next.it.Key())
		rec, err := table.Parse[table.AgentRecord](next.it.Value())
		if err != nil || !ok || (rec.Live != 0) != (next == &streams[0]) {
			return table.DamagedKey("agent", id, 0)
		}
		if rec.HasPast() { // skip an agent that was claimed or named in a transaction but never saved
			if err := f(id, *rec); err != nil {
				return err
			}
		}
		next.next()
	}
}

// agentStream iterates over the agents under one key prefix. key omits the prefix byte, and is nil
// at the end.
type agentStream struct {
	it  *engine.Iterator
	key []byte
}

func (s *agentStream) next() {
	s.key = nil
	if s.it.Next() {
		s.key = s.it.Key()[1:]
	}
}

// exporter holds the state of one Export call.
type exporter struct {
	v    *View
	emit func(snapshot.Item) error
	// records iterates over segment records, and contents iterates over stored keyframes and
	// deltas. Both cover the same key range, in which a segment's keyframes and deltas follow its
	// record.
	records, contents *engine.Iterator
	// shared has an entry for each segment that several agents use. The entry is the position of
	// the segment's first keyframe or delta that has not been exported yet.
	shared map[uint64]uint32
	// reads counts the calls of countRead.
	reads int
}

// policies yields the retention policies whose prefixes lie within the selection s. It omits
// policies of shorter prefixes, even if they apply to selected agents.
func (x *exporter) policies(s table.Selection) error {
	all, err := x.v.Policies(s.Namespace)
	if err != nil {
		return err
	}
	for _, p := range all {
		if !s.Contains(p.Prefix) {
			continue
		}
		if err := x.emit(&snapshot.Policy{Policy: p}); err != nil {
			return err
		}
	}
	return nil
}

// floors yields each selected namespace's floor, the version number and epoch at which its new
// agents start. It yields nothing if only a prefix is selected.
func (x *exporter) floors(s table.Selection) error {
	if s.Below != "" {
		return nil
	}
	lower, upper := []byte{table.PrefixFloor}, []byte{table.PrefixFloor + 1}
	if s.Namespace != "" {
		lower = table.FloorKey(s.Namespace)
		upper = append(bytes.Clone(lower), 0)
	}
	it, err := x.v.Snap.Iter(lower, upper)
	if err != nil {
		return err
	}
	for err == nil && it.Next() {
		var floor table.FloorRecord
		namespace := string(it.Key()[1:])
		if floor, err = table.NamedFloor(namespace, it.Value()); err == nil {
			err = x.emit(&snapshot.Floor{Namespace: namespace, Number: floor.Number, Epoch: floor.Epoch})
		}
	}
	return errors.Join(err, it.Close())
}

// agent yields an agent, the keyframes and deltas that its versions need, and the versions.
func (x *exporter) agent(ctx context.Context, id hawser.AgentID, a table.AgentRecord) error {
	if err := x.emit(x.v.agentItem(id, a)); err != nil || a.Live == 0 {
		return err
	}
	if err := x.segments(ctx, id, a); err != nil {
		return fmt.Errorf("agent %q: %w", id, err)
	}
	return x.versions(id, a)
}

func (v *View) agentItem(id hawser.AgentID, a table.AgentRecord) *snapshot.Agent {
	return &snapshot.Agent{
		ID: id, Head: a.Head, Live: a.Live, Floor: a.Floor, Epoch: a.Epoch, Versions: a.Versions, Created: a.Created, Deleted: a.Deleted,
		Fenced: a.Fenced && v.HasFences(),
	}
}

func (v *View) versionItem(id hawser.AgentID, rec *table.VersionRecord) *snapshot.Version {
	item := &snapshot.Version{
		Version: rec.Version(id), Kind: archivedKind(rec.Kind), Nonce: rec.Nonce, Expect: rec.Expect, Segment: rec.Segment, Position: rec.Position,
	}
	item.Agent, item.MovedMessages = hawser.AgentID{}, false
	if !v.HasTxnLog() {
		item.Txn = ""
	}
	return item
}

// maxExported limits how many version records an export holds in memory at a time.
const maxExported = 1 << 10

func (x *exporter) versions(id hawser.AgentID, a table.AgentRecord) error {
	load := func(dst []*table.VersionRecord, from, to uint64) ([]*table.VersionRecord, error) {
		it, err := x.v.Snap.Iter(table.VersionKey(nil, id, to), append(table.VersionKey(nil, id, from), 0))
		if err != nil {
			return dst, err
		}
		for err == nil && len(dst) <= maxExported && it.Next() {
			var rec *table.VersionRecord
			if rec, err = table.Parse[table.VersionRecord](it.Value()); err != nil || rec.Number < from || rec.Number > to {
				err = table.DamagedKey("record", id, 0)
			} else if rec.State != hawser.VersionGone {
				dst = append(dst, rec)
			}
		}
		return dst, errors.Join(err, it.Close())
	}
	return ascend(max(a.Oldest, a.Floor+1), a.Head, maxExported, load, func(rec *table.VersionRecord) (bool, error) {
		return true, x.emit(x.v.versionItem(id, rec))
	})
}

// archivedKind returns the request kind to store in an archive. A version created by a transaction
// is exported as a save, because its vote cannot be retried after a restore.
func archivedKind(kind hawser.RequestKind) hawser.RequestKind {
	if kind == hawser.RequestTxn {
		return hawser.RequestSave
	}
	return kind
}

// segments yields the keyframes and deltas that an agent needs and that have not been yielded yet.
// Segments are yielded in ascending order, so parents precede their children.
func (x *exporter) segments(ctx context.Context, id hawser.AgentID, a table.AgentRecord) error {
	needs, err := x.versionPlaces(ctx, id, a)
	if err != nil {
		return err
	}
	// items omits the segments whose item has only an ID. A history of small states has no others.
	items := map[uint64]snapshot.Segment{}
	for unread := needs; len(unread) > 0; needs = append(needs, unread...) {
		if unread, err = x.readSegments(ctx, unread, items); err != nil {
			return err
		}
	}
	for _, last := range lastPlaces(needs) {
		item := items[last.Segment]
		item.ID = last.Segment
		if err := x.segment(&item, last.Position); err != nil {
			return err
		}
	}
	return nil
}

// lastPlaces sorts places by segment, and keeps the highest position of each segment.
func lastPlaces(places []table.Place) []table.Place {
	slices.SortFunc(places, func(a, b table.Place) int {
		return cmp.Or(cmp.Compare(a.Segment, b.Segment), cmp.Compare(b.Position, a.Position))
	})
	return slices.CompactFunc(places, func(a, b table.Place) bool { return a.Segment == b.Segment })
}

// need appends at to places, unless it was yielded with another agent or the last place implies it.
func (x *exporter) need(places []table.Place, at table.Place) []table.Place {
	n := len(places)
	isImplied := n > 0 && places[n-1].Segment == at.Segment && places[n-1].Position >= at.Position
	if isImplied || at.Position < x.shared[at.Segment] {
		return places
	}
	return append(places, at)
}

// versionPlaces returns the places of an agent's versions, as [lastPlaces] does.
func (x *exporter) versionPlaces(ctx context.Context, id hawser.AgentID, a table.AgentRecord) ([]table.Place, error) {
	var places []table.Place
	var interrupted error
	versions := uint64(0)
	s := retentionScan{v: x.v}
	err := s.newestFirst(id, a.Floor+1, a.Head, func(v candidate) bool {
		versions++
		places = x.need(places, v.at)
		interrupted = x.countRead(ctx)
		return interrupted == nil
	})
	if err := cmp.Or(err, interrupted); err != nil {
		return nil, err
	}
	if versions != a.Versions {
		return nil, table.DamagedKey("agent", id, 0)
	}
	return lastPlaces(places), nil
}

// readSegments adds the segments of the sorted places to items, and returns the places of their parents.
func (x *exporter) readSegments(ctx context.Context, places []table.Place, items map[uint64]snapshot.Segment) ([]table.Place, error) {
	var parents []table.Place
	var key []byte
	for _, at := range places {
		if err := x.countRead(ctx); err != nil {
			return nil, err
		}
		if _, isRead := items[at.Segment]; isRead {
			continue
		}
		key = segmentKey(key[:0], at.Segment)
		var rec segmentRecord
		if !x.records.Seek(key) || !bytes.Equal(x.records.Key(), key) {
			rec = loneKeyframe(x.v.State.Level, at, 0)
		} else if table.Decode(x.records.Value(), &rec) != nil {
			return nil, damagedPlace(at)
		}
		if rec.entry(at.Position) == nil {
			return nil, damagedPlace(at)
		}
		item := snapshot.Segment{Parent: rec.parent.Segment, ParentPosition: rec.parent.Position, First: rec.first, Shared: rec.shared}
		if item != (snapshot.Segment{}) {
			items[at.Segment] = item
		}
		if rec.parent.Segment != 0 {
			parents = x.need(parents, rec.parent)
		}
	}
	return lastPlaces(parents), nil
}

// progressReads is the number of records that an export reads between two calls of [View].OnProgress.
const progressReads = 1 << 14

// countRead counts a read that yields no item. It returns an error if the export must stop.
func (x *exporter) countRead(ctx context.Context) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	x.reads++
	if x.reads%progressReads != 0 || x.v.OnProgress == nil {
		return nil
	}
	return x.v.OnProgress()
}

// segment yields a segment, and its keyframes and deltas up to the position last, except those already
// yielded with another agent.
func (x *exporter) segment(item *snapshot.Segment, last uint32) error {
	number, from := item.ID, item.First
	if item.Shared {
		from = max(from, x.shared[number])
		x.shared[number] = last + 1
	}
	if err := x.emit(item); err != nil {
		return err
	}
	key := contentKey(nil, number, from)
	for more := x.contents.Seek(key); from <= last; more = x.contents.Next() {
		at := table.Place{Segment: number, Position: from}
		if key = contentKey(key[:0], number, from); !more || !bytes.Equal(x.contents.Key(), key) {
			return damagedPlace(at)
		}
		if err := x.content(at, x.contents.Value()); err != nil {
			return err
		}
		if from == last { // a Seek is cheap after a Seek, but searches every level of the store after a Next
			break
		}
		from++
	}
	return nil
}

// content yields the archive item for a stored keyframe or delta, followed by the items for its
// parts.
func (x *exporter) content(at table.Place, value []byte) error {
	content, err := record.ParseContent(value)
	if err == nil {
		err = checkInline(content)
	}
	if err != nil {
		return &hawser.Error{Code: hawser.CodeCorrupt, Op: "content", Msg: fmt.Sprintf("position %d of segment %d", at.Position, at.Segment), Err: err}
	}
	upload := content.Upload
	content.Upload = [16]byte{}
	if err := x.emit(&snapshot.Content{Segment: at.Segment, Position: at.Position, Content: content}); err != nil {
		return err
	}
	for index := range content.Parts {
		data, err := x.v.Part(upload, index)
		if err != nil {
			return fmt.Errorf("position %d of segment %d: %w", at.Position, at.Segment, err)
		}
		if err := x.emit(&snapshot.Part{Index: index, Data: data}); err != nil {
			return err
		}
	}
	return nil
}
